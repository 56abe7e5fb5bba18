// The page of one activity: its live state, its actions and its records.

import {
  activityName,
  backlog,
  hasEnded,
  oversoldUnits,
  phaseBadges,
  rehearsalBadge,
  stockMeter,
  strategyLabel,
  totalStock,
} from "./activity-labels.js";
import { activityActions, changeStock } from "./activity-actions.js";
import { request } from "./api.js";
import { fill, h, patch } from "./dom.js";
import { ordersOfActivity } from "./orders.js";
import { liveResults } from "./results.js";
import { ledger, reconciliation } from "./stock.js";
import { formatNumber, formatTime, t } from "./text.js";
import {
  button,
  card,
  codeBlock,
  deferred,
  definitions,
  notice,
  pageHeader,
  table,
} from "./widgets.js";

/** @type {Page} */
export const activityPage = {
  name: "activity",
  parent: "activities",
  // Without any id, the overview would select all activities instead of failing.
  selection: ({ id }) => ({ activity: id || "none" }),
  render({ id, query, signal, refresh }) {
    const live = h("div");
    const records = tabs(id, query.get("tab") ?? "", signal);

    function onChange() {
      refresh();
      records.reload();
    }

    function onOrder() {
      refresh();
      records.select("orders");
    }

    return {
      content: [live, records.element],
      update({ items: [item] }) {
        patch(
          live,
          header(item.activity, activityActions(item.activity, { onChange, onOrder })),
          item.activity.rehearsal && notice("warning", t("rehearsal"), t("rehearsal-hint")),
          oversellNotice(item),
          stats(item),
          card(t("stock"), stockTable(item, onChange)),
        );
      },
    };
  },
};

/**
 * @param {Activity} activity
 * @param {Content} actions
 */
function header(activity, actions) {
  const times = `${formatTime(activity.opens_at)} – ${formatTime(activity.closes_at)}`;
  return pageHeader(
    [activityName(activity), " ", rehearsalBadge(activity), phaseBadges(activity)],
    [strategyLabel(activity), h("small", {}, times), h("small", { class: "id" }, activity.id)],
    actions,
  );
}

/** @param {ActivityOverview} item */
function oversellNotice(item) {
  const units = oversoldUnits(item);
  return units > 0 && notice("bad", t("oversold", { units }), t("oversold-hint"));
}

/** @param {ActivityOverview} item */
function stats(item) {
  // The count of an oversold SKU has lost updates, and none of its units is left.
  const available = item.activity.available.filter(
    ({ sku }) => !Object.keys(item.oversold ?? {}).includes(sku),
  );
  const { left, total } = totalStock({ ...item.activity, available });
  return definitions("stats", {
    [t("available")]: formatNumber(left),
    [t("sold")]: formatNumber(total - left + oversoldUnits(item)),
    [t("order-rate")]: formatNumber(item.traffic.orders_per_s),
    [t("backlog")]: backlog(item),
  });
}

/**
 * @param {ActivityOverview} item
 * @param {() => void} onChange
 */
function stockTable({ activity, oversold = {} }, onChange) {
  const excess = new Map(Object.entries(oversold));
  const available = new Map(activity.available.map(({ sku, units }) => [sku, units]));
  return [
    table(activity.skus, [
      { heading: t("sku"), cell: skuCell },
      {
        heading: t("available"),
        cell: ({ sku, stock }) =>
          stockMeter({ left: available.get(sku) ?? 0, total: stock }, excess.get(sku) ?? 0),
      },
    ]),
    h(
      "div",
      { class: "buttons footer" },
      !hasEnded(activity) && button(t("change-stock"), () => changeStock(activity, onChange)),
    ),
  ];
}

/** @param {SkuStock} line */
function skuCell({ sku, units_per_user_max: count }) {
  return [sku, count !== undefined && h("small", {}, t("sku-limit-value", { count }))];
}

/**
 * Shows one of the activity's records at a time, and keeps the choice in the URL.
 *
 * @param {string} id
 * @param {string} initial
 * @param {AbortSignal} signal
 */
function tabs(id, initial, signal) {
  const path = `v1/activities/${id}`;
  const bar = h("div", { class: "tabs" });
  const panel = h("div");
  /** @type {[string, (signal: AbortSignal) => Content][]} */
  const named = [
    ["results", (shown) => liveResults(id, shown)],
    ["orders", () => ordersOfActivity(id)],
    ["ledger", () => ledger(path)],
    ["reconciliation", () => reconciliation(path)],
    ["settings", () => settings(path)],
  ];
  const views = new Map(named);
  let current = views.has(initial) ? initial : "results";
  let showing = new AbortController();
  signal.addEventListener("abort", () => showing.abort());

  /** @param {string} name */
  function select(name) {
    if (signal.aborted) {
      return;
    }
    current = name;
    history.replaceState(null, "", `#/activity/${id}?tab=${name}`);
    reload();
  }

  function reload() {
    if (signal.aborted) {
      return;
    }
    const buttons = [...views.keys()].map((name) =>
      h(
        "button",
        { "aria-pressed": String(name === current), onclick: () => select(name) },
        t(`tab-${name}`),
      ),
    );
    patch(bar, buttons);
    showing.abort();
    showing = new AbortController();
    fill(panel, views.get(current)?.(showing.signal));
  }

  reload();
  return { element: card("", bar, panel), reload, select };
}

/** @param {string} path */
function settings(path) {
  return deferred(async () => codeBlock(JSON.stringify(await request("GET", path), null, 2)));
}
