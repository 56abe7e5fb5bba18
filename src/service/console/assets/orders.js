// Finds and lists orders, and pays, cancels or refunds them.

import { request, withQuery } from "./api.js";
import { Attempts, Superseded } from "./attempts.js";
import { confirmAction } from "./dialog.js";
import { fill, h } from "./dom.js";
import { choice, field, form, submitButton, textInput } from "./form.js";
import { formatTime, paragraph, t, translated } from "./text.js";
import {
  badge,
  button,
  card,
  deferred,
  emptyState,
  idLink,
  pagedTable,
  pageHeader,
  table,
} from "./widgets.js";

/** @type {Record<Order["status"], Tone>} */
const STATUS_TONES = {
  ACCEPTED: "accent",
  PENDING_PAYMENT: "warning",
  PAID: "good",
  CLOSED: "neutral",
  REJECTED: "bad",
};

/** @type {Page} */
export const ordersPage = {
  name: "orders",
  render({ id, query }) {
    const user = textInput({ type: "search", value: query.get("user")?.trim() });
    const order = textInput({ type: "search", value: query.get("order")?.trim() });
    const orderId = id || order.value;
    const results = card("", orderId ? ordersWithId(orderId) : ordersOfUser(user.value));

    const byUser = form(field(t("user-id"), user), submitButton(t("search")), () => {
      history.pushState(null, "", withQuery("#/orders", { user: user.value }));
      fill(results, ordersOfUser(user.value));
    });
    const byId = form(field(t("order-id"), order), submitButton(t("find-order")), () => {
      history.pushState(null, "", withQuery("#/orders", { order: order.value }));
      fill(results, ordersWithId(order.value));
    });
    byUser.className = "search";
    byId.className = "search";
    return { content: [pageHeader(t("page-orders"), t("orders-hint")), byUser, byId, results] };
  },
};

/** @param {string} user */
function ordersOfUser(user) {
  return user
    ? orderTable("v1/orders", { user_id: user })
    : emptyState(t("search-empty"), t("search-empty-hint"));
}

/** @param {string} id A whole order id, or a short one. */
function ordersWithId(id) {
  return deferred(async (reload) => {
    if (!id.includes(".")) {
      /** @type {Order[]} */
      const orders = await request("GET", withQuery("v1/orders/search", { short_id: id }));
      return orders.length > 0
        ? table(orders, columns(reload))
        : emptyState(t("orders-empty"), t("orders-empty-hint"));
    }
    /** @type {Order} */
    const order = await request("GET", `v1/orders/${encodeURIComponent(id)}`);
    return [h("p", { class: "muted" }, h("code", {}, order.id)), table([order], columns(reload))];
  });
}

/**
 * @param {string} path
 * @param {Record<string, string>} [query]
 */
export function orderTable(path, query) {
  const empty = emptyState(t("orders-empty"), t("orders-empty-hint"));
  return pagedTable({ path, query, columns, empty });
}

/**
 * @param {() => void} reload
 * @returns {Column<Order>[]}
 */
function columns(reload) {
  return [
    { heading: t("order"), cell: ({ id }) => idLink("orders", id) },
    { heading: t("activity"), cell: ({ activity_id }) => idLink("activity", activity_id) },
    { heading: t("user"), cell: ({ user_id }) => user_id },
    { heading: t("items"), cell: (order) => items(order).map((item) => h("div", {}, item)) },
    { heading: t("status"), cell: statusBadge },
    { heading: t("created-at"), cell: ({ created_at }) => formatTime(created_at) },
    { heading: t("actions"), class: "actions", cell: (order) => actions(order, reload) },
  ];
}

/** @param {Order} order */
function items({ lines }) {
  return lines.map(({ sku, quantity }) => `${sku} × ${quantity}`);
}

/**
 * States in a sentence what an order is now.
 *
 * @param {Order} order
 */
export function describeOrder(order) {
  const { user_id: user, status, reason, closed_at } = order;
  const subject = { user, items: items(order).join(", ") };
  return reason && closed_at
    ? t("order-closed-at", { ...subject, time: formatTime(closed_at), reason: reasonLabel(reason) })
    : t("order-has-status", { ...subject, status: t(`status-${status}`) });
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

/** @param {Order} order */
function statusBadge({ status, reason }) {
  return [
    badge(STATUS_TONES[status], t(`status-${status}`)),
    reason && h("small", {}, reasonLabel(reason)),
  ];
}

/** @param {string} reason Why an order was closed or rejected, or why the stock changed. */
export function reasonLabel(reason) {
  return translated(`reason-${reason}`, translated(`api-problem-${reason}`, reason));
}

/**
 * @param {Order} order
 * @param {() => void} onDone
 */
function actions(order, onDone) {
  if (order.status === "PENDING_PAYMENT") {
    return [
      button(t("pay"), () => pay(order, onDone)),
      button(t("cancel"), () => cancel(order, onDone)),
    ];
  }
  if (order.status === "ACCEPTED") {
    return button(t("cancel"), () => cancel(order, onDone));
  }
  return order.status === "PAID" && button(t("refund"), () => refund(order, onDone));
}

/**
 * @param {Order} order
 * @param {() => void} onDone
 */
function pay(order, onDone) {
  /** @type {Attempts<{ provider_txn: string }>} */
  const attempts = new Attempts();
  const path = `v1/orders/${order.id}/payments`;
  const provider = textInput();
  const transaction = textInput();
  confirmAction({
    title: t("pay"),
    explanation: t("pay-hint", { user: order.user_id }),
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
 * @param {() => void} onDone
 */
function cancel(order, onDone) {
  confirmAction({
    title: t("cancel"),
    explanation: t("cancel-hint", { user: order.user_id }),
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
 * @param {() => void} onDone
 */
function refund(order, onDone) {
  confirmAction({
    title: t("refund"),
    explanation: t("refund-hint", { user: order.user_id }),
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
