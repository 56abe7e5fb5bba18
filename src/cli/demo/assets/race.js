// The page on which strategies sell the same stock side by side.

import { Problem } from "./api.js";
import { h } from "./dom.js";
import { choice, choiceGroup, field, numberInput } from "./form.js";
import { experimentView, figure } from "./run.js";
import { formatNumber, t } from "./text.js";
import { badge, card, definitions, notice, pageHeader } from "./widgets.js";

/** The first three of these that are available are selected at first. */
const SUGGESTED = [
  "db-conditional-update",
  "redis-lua",
  "redis-set-nx",
  "db-version",
  "db-for-update",
];
const DEFAULT_STOCK = 300;

/** @type {Page} */
export const racePage = {
  name: "race",
  render: ({ signal }) => ({
    content: [
      pageHeader(t("page-race"), t("race-hint")),
      experimentView({ kind: "race", fields, job, results }, signal),
    ],
  }),
};

/** @type {Experiment["fields"]} */
function fields(menu, previous) {
  const suggested = SUGGESTED.filter((name) => menu.strategies.includes(name)).slice(0, 3);
  const { strategies = suggested, stock = DEFAULT_STOCK } = previous;
  const choices = [
    menu.strategies.map((value) =>
      choice({ name: "strategy", value, checked: strategies.includes(value) }, value),
    ),
    choice({ checked: true, disabled: true }, "no-lock"),
  ];
  const units = numberInput({
    name: "stock",
    value: stock,
    min: menu.stock.start,
    max: menu.stock.end,
  });
  return [
    h(
      "div",
      { class: "compact" },
      choiceGroup(t("race-strategies", { database: menu.database }), choices),
    ),
    h(
      "div",
      { class: "aside" },
      field(t("race-stock"), units),
      notice("warning", t("race-caveat"), t("race-caveat-hint")),
    ),
  ];
}

/** @type {Experiment["job"]} */
function job(data, { strategies_max }) {
  const strategies = data.getAll("strategy").map(String);
  if (strategies.length === 0 || strategies.length > strategies_max) {
    throw new Problem("selection", t("race-select", { max: strategies_max }), "");
  }
  return { strategies, stock: Number(data.get("stock")) };
}

/** @type {Experiment["results"]} */
function results({ standings }) {
  return (
    standings !== null && [
      h("div", { class: "lanes" }, standings.lanes.map(laneCard)),
      card(t("race-chart"), figure(standings.chart), h("small", {}, t("race-method"))),
    ]
  );
}

/** @param {Lane} lane */
function laneCard(lane) {
  const { tone, label } = laneStatus(lane);
  return h(
    "section",
    { class: `card verdict ${tone}` },
    h("h2", {}, h("a", { href: `#/activity/${lane.activity}?tab=reconciliation` }, lane.name)),
    badge(tone, label),
    h("progress", { value: lane.live_orders, max: lane.stock, "aria-hidden": "true" }),
    definitions("facts", {
      [t("race-orders")]: formatNumber(lane.live_orders),
      [t("race-left")]: formatNumber(lane.available),
      [t("race-lost")]: formatNumber(lostUpdates(lane)),
      [t("order-rate")]: formatNumber(Math.round(lane.orders_per_s)),
    }),
  );
}

/**
 * Counts the orders whose deduction another purchase has overwritten.
 *
 * @param {Lane} lane
 */
function lostUpdates({ live_orders, available, stock }) {
  return live_orders + available - stock;
}

/**
 * @param {Lane} lane
 * @returns {{ tone: Tone, label: string }}
 */
function laneStatus(lane) {
  const { live_orders, stock, verdict } = lane;
  if (live_orders > stock) {
    return { tone: "bad", label: t("oversold", { units: live_orders - stock }) };
  }
  if (lostUpdates(lane) > 0) {
    return { tone: "bad", label: t("race-inflated", { units: lostUpdates(lane) }) };
  }
  if (verdict === null) {
    return { tone: "accent", label: t("race-selling") };
  }
  if (verdict === "ok" && live_orders === stock) {
    return { tone: "good", label: t("race-exact") };
  }
  return {
    tone: "warning",
    label: live_orders < stock ? t("race-unsold") : t("race-inconclusive"),
  };
}
