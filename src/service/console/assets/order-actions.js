// Pays, cancels or refunds an order, in a dialog that says which one.

import { request } from "./api.js";
import { Attempts, Superseded } from "./attempts.js";
import { confirmAction } from "./dialog.js";
import { choice, field, textInput } from "./form.js";
import { describeOrder, orderItems, paymentDetails } from "./order-labels.js";
import { formatTime, paragraph, t } from "./text.js";
import { button } from "./widgets.js";

/**
 * Returns a button for each action that the order's status allows.
 *
 * @param {Order} order
 * @param {import("./order-activities.js").OrderActivities} activities
 * @param {() => void} onDone
 */
export function orderActions(order, activities, onDone) {
  const subject = activities.facts(order.id, {
    [t("items")]: orderItems(order).join(", "),
    [t("created-at")]: formatTime(order.created_at),
    ...(order.paid_at && { [t("payment")]: paymentDetails(order) }),
  });
  if (order.status === "PENDING_PAYMENT") {
    return [
      button(t("pay"), () => pay(order, subject, onDone)),
      button(t("cancel"), () => cancel(order, subject, onDone)),
    ];
  }
  if (order.status === "ACCEPTED") {
    return button(t("cancel"), () => cancel(order, subject, onDone));
  }
  return order.status === "PAID" && button(t("refund"), () => refund(order, subject, onDone));
}

/**
 * @param {Order} order
 * @param {Content} subject
 * @param {() => void} onDone
 */
function pay(order, subject, onDone) {
  /** @type {Attempts<{ provider_txn: string }>} */
  const attempts = new Attempts();
  const path = `v1/orders/${order.id}/payments`;
  const provider = textInput();
  const transaction = textInput();
  confirmAction({
    title: t("pay"),
    explanation: t("pay-hint", { user: order.user_id }),
    subject,
    fields: [field(t("provider"), provider), field(t("transaction"), transaction)],
    async run() {
      const body = { provider: provider.value, provider_txn: transaction.value };
      // A corrected transaction would be a second payment, with a refund that nobody is owed.
      const [earlier] = attempts.otherThan(body);
      const current = earlier && (await reread(order));
      if (current && current.status !== "PENDING_PAYMENT") {
        const hint = t("pay-superseded", { transaction: earlier.provider_txn });
        throw new Superseded(paragraph(describeOrder(current), hint));
      }
      /** @type {{ outcome: string }} */
      const { outcome } = await attempts.run(body, () => request("POST", path, { body }));
      return t(`payment-${outcome}`);
    },
    onDone,
  });
}

/**
 * @param {Order} order
 * @param {Content} subject
 * @param {() => void} onDone
 */
function cancel(order, subject, onDone) {
  confirmAction({
    title: t("cancel"),
    explanation: t("cancel-hint", { user: order.user_id }),
    subject,
    kind: "danger",
    async run() {
      const current = await reread(order);
      if (current.status !== "PENDING_PAYMENT" && current.status !== "ACCEPTED") {
        throw new Superseded(describeOrder(current));
      }
      await request("POST", `v1/orders/${order.id}/cancel`, { body: {} });
      return t("cancel-done");
    },
    onDone,
  });
}

/**
 * @param {Order} order
 * @param {Content} subject
 * @param {() => void} onDone
 */
function refund(order, subject, onDone) {
  confirmAction({
    title: t("refund"),
    explanation: t("refund-hint", { user: order.user_id }),
    subject,
    fields: choice({ name: "restock", checked: true }, t("restock"), t("restock-hint")),
    kind: "danger",
    async run(data) {
      const current = await reread(order);
      if (current.status !== "PAID") {
        throw new Superseded(paragraph(describeOrder(current), t("refund-superseded")));
      }
      const body = { restock: data.has("restock") };
      await request("POST", `v1/orders/${order.id}/refund`, { body });
      return t("refund-done");
    },
    onDone,
  });
}

/**
 * Reads an order again. The API responds to a repeated cancellation or refund as it does to the
 * first, so only a read beforehand shows that someone else has acted since the table was loaded.
 *
 * @param {Order} order
 * @returns {Promise<Order>}
 */
function reread({ id }) {
  return request("GET", `v1/orders/${id}`);
}
