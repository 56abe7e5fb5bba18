// What an operator can do to an activity. A dialog keeps its idempotency key across retries.

import { activityName, describeStock, hasEnded } from "./activity-labels.js";
import { isProblem, newId, request, withQuery } from "./api.js";
import { Attempts, Superseded } from "./attempts.js";
import { confirmAction, perform } from "./dialog.js";
import { h } from "./dom.js";
import { field, numberInput, options, textInput } from "./form.js";
import { describeOrder } from "./orders.js";
import { paragraph, t } from "./text.js";
import { button } from "./widgets.js";

/**
 * Returns a button for each action that the activity's phase allows.
 *
 * @param {Activity} activity
 * @param {{ onChange: () => void, onOrder: () => void }} listeners
 */
export function activityActions(activity, { onChange, onOrder }) {
  if (hasEnded(activity)) {
    return [];
  }
  const toggle = activity.state === "PAUSED" ? "resume" : "pause";
  const sendToggle = () => request("POST", `v1/activities/${activity.id}/${toggle}`);
  const buy = button(t("place-order"), () => placeOrder(activity, onOrder));
  buy.disabled = activity.phase !== "OPEN";
  return [
    buy,
    button(t(toggle), () => perform(sendToggle, t(`${toggle}-done`), onChange)),
    button(t("close"), () => close(activity, onChange), "danger"),
  ];
}

/**
 * @param {Activity} activity
 * @param {() => void} onDone
 */
function close(activity, onDone) {
  confirmAction({
    title: t("close"),
    explanation: t("close-hint", { name: activityName(activity) }),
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
  const units = numberInput({ value: 1, max: activity.units_per_user_max });
  confirmAction({
    title: t("place-order"),
    explanation: t("place-order-hint"),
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
  /** @type {{ items: Order[] }} */
  const { items } = await request("GET", withQuery("v1/orders", { user_id: user }));
  const order = items.find(
    ({ activity_id, status }) =>
      activity_id === activity.id && status !== "CLOSED" && status !== "REJECTED",
  );
  if (order) {
    throw new Superseded(paragraph(t("place-order-superseded"), describeOrder(order)));
  }
}

/** @param {Activity} activity */
function skuSelect({ skus }) {
  return h("select", {}, options(skus.map(({ sku }) => sku)));
}
