// Describes an order in the same words on every page.

import { h } from "./dom.js";
import { formatTime, t, translated } from "./text.js";
import { badge } from "./widgets.js";

/** @type {Record<Order["status"], Tone>} */
const STATUS_TONES = {
  ACCEPTED: "accent",
  PENDING_PAYMENT: "warning",
  PAID: "good",
  CLOSED: "neutral",
  REJECTED: "bad",
};

/** @param {Order} order */
export function orderItems({ lines }) {
  return lines.map(({ sku, quantity }) => `${sku} × ${quantity}`);
}

/**
 * States in a sentence what an order is now.
 *
 * @param {Order} order
 */
export function describeOrder(order) {
  const { user_id: user, status, reason, closed_at } = order;
  const subject = { user, items: orderItems(order).join(", ") };
  return reason && closed_at
    ? t("order-closed-at", { ...subject, time: formatTime(closed_at), reason: reasonLabel(reason) })
    : t("order-has-status", { ...subject, status: t(`status-${status}`) });
}

/** @param {Order} order */
export function statusBadge({ status, reason }) {
  return [
    badge(STATUS_TONES[status], t(`status-${status}`)),
    reason && h("small", {}, reasonLabel(reason)),
  ];
}

/** @param {string} reason Why an order was closed or rejected, or why the stock changed. */
export function reasonLabel(reason) {
  return translated(`reason-${reason}`, translated(`api-problem-${reason}`, reason));
}

/** @param {Order} order */
export function paymentDetails({ paid_at, provider, provider_txn }) {
  return paid_at && [`${provider} · ${provider_txn}`, h("small", {}, formatTime(paid_at))];
}
