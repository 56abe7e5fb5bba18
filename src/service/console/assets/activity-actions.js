// What an operator can do to an activity. A dialog keeps its idempotency key across retries.

import { activityLabel, describeStock, hasEnded } from "./activity-labels.js";
import { findInList, isProblem, newId, request } from "./api.js";
import { Attempts, Overwrites, Superseded } from "./attempts.js";
import { confirmAction, perform } from "./dialog.js";
import { h } from "./dom.js";
import { field, numberInput, options, textInput } from "./form.js";
import { describeOrder } from "./order-labels.js";
import { paragraph, t } from "./text.js";
import { button } from "./widgets.js";

/**
 * Returns a button for each action that the activity's phase allows.
 *
 * @param {Activity} activity
 * @param {{ onChange: () => void, onOrder: () => void }} listeners
 */
export function activityActions(activity, { onChange, onOrder }) {
  const changes = [
    button(t("rename"), () => rename(activity, onChange)),
    h("a", { class: "button", href: `#/strategy/${activity.id}` }, t("change-strategy")),
  ];
  if (hasEnded(activity)) {
    return changes;
  }
  const toggle = activity.state === "PAUSED" ? "resume" : "pause";
  const sendToggle = () => request("POST", `v1/activities/${activity.id}/${toggle}`);
  const buy = button(t("place-order"), () => placeOrder(activity, onOrder));
  buy.disabled = activity.phase !== "OPEN";
  return [
    changes,
    buy,
    button(t(toggle), () => perform(sendToggle, t(`${toggle}-done`), onChange)),
    button(t("close"), () => close(activity, onChange), "danger"),
  ];
}

/**
 * @param {Activity} activity
 * @param {() => void} onDone
 */
function rename(activity, onDone) {
  const overwrites = new Overwrites();
  const name = textInput({ required: false, value: activity.name });
  confirmAction({
    title: t("rename"),
    explanation: t("rename-hint"),
    fields: field(t("name"), name, t("name-hint")),
    async run() {
      const body = { name: name.value };
      const headers = overwrites.headers(body);
      await request("PATCH", `v1/activities/${activity.id}`, { body, headers });
      return t("rename-done");
    },
    onDone,
  });
  name.select();
}

/**
 * @param {Activity} activity
 * @param {() => void} onDone
 */
function close(activity, onDone) {
  confirmAction({
    title: t("close"),
    explanation: t("close-hint", { name: activityLabel(activity) }),
    kind: "danger",
    async run() {
      await request("POST", `v1/activities/${activity.id}/close`);
      return t("close-done");
    },
    onDone,
  });
}

/**
 * @param {Activity} activity
 * @param {() => void} onDone
 */
export function changeStock(activity, onDone) {
  const headers = { "Idempotency-Key": newId() };
  const sku = skuSelect(activity);
  const direction = h(
    "select",
    {},
    options(["add", "remove"], (name) => t(`stock-${name}`)),
  );
  const units = numberInput();
  confirmAction({
    title: t("change-stock"),
    explanation: t("change-stock-hint"),
    fields: [
      field(t("sku"), sku),
      field(t("change"), direction, activity.booking === "async" && t("stock-remove-async")),
      field(t("units"), units),
    ],
    async run() {
      const body = { [direction.value]: [{ sku: sku.value, units: units.valueAsNumber }] };
      const path = `v1/activities/${activity.id}`;
      await request("PATCH", path, { body, headers }).catch(async (error) => {
        if (isProblem(error, "idempotency-key-reused")) {
          const stock = describeStock(await request("GET", path));
          throw new Superseded(t("change-stock-superseded", { stock }));
        }
        throw error;
      });
      return t("change-stock-done");
    },
    onDone,
  });
}

/**
 * @param {Activity} activity
 * @param {() => void} onDone
 */
function placeOrder(activity, onDone) {
  /** @type {Attempts<{ user_id: string }>} */
  const attempts = new Attempts();
  const headers = { "Idempotency-Key": attempts.id };
  const path = `v1/activities/${activity.id}/orders`;
  const user = textInput();
  const sku = skuSelect(activity);
  const units = numberInput({ value: 1 });

  function limitUnits() {
    const { units_per_user_max } = activity.skus[sku.selectedIndex];
    units.max = String(units_per_user_max ?? activity.units_per_user_max);
  }

  sku.onchange = limitUnits;
  limitUnits();
  confirmAction({
    title: t("place-order"),
    explanation: activity.rehearsal ? t("place-order-rehearsal") : t("place-order-hint"),
    fields: [field(t("user-id"), user), field(t("sku"), sku), field(t("units"), units)],
    async run() {
      const lines = [{ sku: sku.value, quantity: units.valueAsNumber }];
      const body = { user_id: user.value, lines };
      // An idempotency key holds for one user, so it does not cover a corrected user id.
      for (const { user_id } of attempts.otherThan(body)) {
        await checkNoOrder(activity, user_id);
      }
      /** @type {Order} */
      const order = await attempts.run(body, () => request("POST", path, { body, headers }));
      return t("place-order-done", { status: t(`status-${order.status}`) });
    },
    onDone,
  });
}

/**
 * Throws if the user has a live order in the activity.
 *
 * @param {Activity} activity
 * @param {string} user
 */
async function checkNoOrder(activity, user) {
  /** @param {Order} order */
  const isLive = ({ activity_id, user_id, status }) =>
    activity_id === activity.id && user_id === user && status !== "CLOSED" && status !== "REJECTED";
  // The list of a user's orders leaves rehearsals out.
  const order = activity.rehearsal
    ? await findInList(`v1/activities/${activity.id}/orders`, {}, isLive)
    : await findInList("v1/orders", { user_id: user }, isLive);
  if (order) {
    throw new Superseded(paragraph(t("place-order-superseded"), describeOrder(order)));
  }
}

/** @param {Activity} activity */
function skuSelect({ skus }) {
  return h("select", {}, options(skus.map(({ sku }) => sku)));
}
