// What an operator can do to an activity. A dialog keeps its idempotency key across retries.

import { activityName, hasEnded } from "./activities.js";
import { newId, request } from "./api.js";
import { confirmAction, perform } from "./dialog.js";
import { h } from "./dom.js";
import { field, numberInput, options, textInput } from "./form.js";
import { t } from "./text.js";
import { button } from "./widgets.js";

/**
 * Returns a button for each action that the activity's phase allows.
 *
 * @param {Activity} activity
 * @param {() => void} onDone
 */
export function activityActions(activity, onDone) {
  if (hasEnded(activity)) {
    return [];
  }
  const toggle = activity.state === "PAUSED" ? "resume" : "pause";
  const sendToggle = () => request("POST", `v1/activities/${activity.id}/${toggle}`);
  const buy = button(t("place-order"), () => placeOrder(activity, onDone));
  buy.disabled = activity.phase !== "OPEN";
  return [
    buy,
    button(t(toggle), () => perform(sendToggle, t(`${toggle}-done`), onDone)),
    button(t("close"), () => close(activity, onDone), "danger"),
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
      await request("PATCH", `v1/activities/${activity.id}`, { body, headers });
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
  const headers = { "Idempotency-Key": newId() };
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
      /** @type {Order} */
      const order = await request("POST", `v1/activities/${activity.id}/orders`, { body, headers });
      return t("place-order-done", { status: t(`status-${order.status}`) });
    },
    onDone,
  });
}

/** @param {Activity} activity */
function skuSelect({ skus }) {
  return h("select", {}, options(skus.map(({ sku }) => sku)));
}
