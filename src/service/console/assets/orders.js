// Finds and lists orders.

import { request, withQuery } from "./api.js";
import { fill, h } from "./dom.js";
import { field, form, options, submitButton, textInput } from "./form.js";
import { orderActions } from "./order-actions.js";
import { OrderActivities } from "./order-activities.js";
import { orderItems, paymentDetails, statusBadge } from "./order-labels.js";
import { formatTime, t } from "./text.js";
import { card, deferred, emptyState, idLink, pagedTable, pageHeader, table } from "./widgets.js";

/** The statuses by which the API lists orders. A queued order is only in Redis. */
const LISTED_STATUSES = ["PENDING_PAYMENT", "PAID", "CLOSED", "REJECTED"];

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
    ? pagedTable({ path: "v1/orders", query: { user_id: user }, columns, empty: noOrders() })
    : emptyState(t("search-empty"), t("search-empty-hint"));
}

/** @param {string} id A whole order id, or a short one. */
function ordersWithId(id) {
  return deferred(async (reload) => {
    if (!id.includes(".")) {
      /** @type {Order[]} */
      const orders = await request("GET", withQuery("v1/orders/search", { short_id: id }));
      return orders.length > 0 ? table(orders, await columns(reload, orders)) : noOrders();
    }
    /** @type {Order} */
    const order = await request("GET", `v1/orders/${encodeURIComponent(id)}`);
    return [
      h("p", { class: "muted" }, h("code", {}, order.id)),
      table([order], await columns(reload, [order])),
    ];
  });
}

/**
 * Lists an activity's orders below a filter by status, which it keeps in the URL.
 *
 * @param {string} id
 */
export function ordersOfActivity(id) {
  const path = `v1/activities/${id}/orders`;
  const list = h("div");
  const status = h(
    "select",
    { onchange },
    h("option", { value: "" }, t("all-statuses")),
    options(LISTED_STATUSES, (name) => t(`status-${name}`)),
  );

  function onchange() {
    const url = withQuery(`#/activity/${id}`, { tab: "orders", status: status.value });
    history.replaceState(null, "", url);
    show();
  }

  function show() {
    const empty = status.value ? emptyState(t("orders-none-with-status"), "") : noOrders();
    const query = { status: status.value };
    fill(list, pagedTable({ path, query, columns: columnsWithoutActivity, empty }));
  }

  const initial = new URLSearchParams(location.hash.split("?")[1]).get("status") ?? "";
  status.value = LISTED_STATUSES.includes(initial) ? initial : "";
  show();
  return [h("div", { class: "list-controls" }, field(t("status"), status)), list];
}

function noOrders() {
  return emptyState(t("orders-empty"), t("orders-empty-hint"));
}

/**
 * @param {() => void} reload
 * @param {Order[]} orders
 * @returns {Promise<Column<Order>[]>}
 */
async function columns(reload, orders) {
  const activities = await OrderActivities.read(orders.map(({ id }) => id));
  return [
    { heading: t("order"), cell: ({ id }) => idLink("orders", id) },
    { heading: t("activity"), cell: ({ id }) => activities.link(id) },
    { heading: t("user"), cell: ({ user_id }) => user_id },
    { heading: t("items"), cell: (order) => orderItems(order).map((item) => h("div", {}, item)) },
    { heading: t("status"), cell: statusBadge },
    { heading: t("created-at"), cell: ({ created_at }) => formatTime(created_at) },
    { heading: t("payment"), cell: paymentDetails },
    {
      heading: t("actions"),
      class: "actions",
      cell: (order) => orderActions(order, activities, reload),
    },
  ];
}

/**
 * @param {() => void} reload
 * @param {Order[]} orders
 */
async function columnsWithoutActivity(reload, orders) {
  return (await columns(reload, orders)).filter(({ heading }) => heading !== t("activity"));
}
