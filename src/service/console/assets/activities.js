// The live list of activities, in the overview's order: running sales come first.

import {
  activityLink,
  backlog,
  oversoldUnits,
  PHASE_TONES,
  phaseBadges,
  stockMeter,
  totalStock,
} from "./activity-labels.js";
import { request, withQuery } from "./api.js";
import { comparisonCheckbox, comparisonControls } from "./comparison-picker.js";
import { fill, h, patch } from "./dom.js";
import { field, options } from "./form.js";
import { formatNumber, formatTime, t } from "./text.js";
import { badge, card, emptyState, pageHeader, table } from "./widgets.js";

/** `flashlock compare` starts the last group of its activities' ids with these digits. */
const COMPARISON_ID = /-f1a5410c[0-9a-f]{4}$/;

/** @typedef {{ phase: string | null, strategy: string | null }} Filters */

/** Choosing a strategy renders the page again, which must not cost the list its keyboard focus. */
let isChoosingStrategy = false;

/** @type {Page} */
export const activitiesPage = {
  name: "activities",
  selection: ({ query }) => ({ ...filtersOf(query), cursor: query.get("cursor") }),
  render({ query, overview }) {
    const filters = filtersOf(query);
    const list = h("div");
    const picker = h("div", { class: "buttons" });
    const create = h("a", { class: "button primary", href: "#/create" }, t("create-title"));
    let latest = overview;

    function draw() {
      patch(picker, comparisonControls(draw));
      patch(list, activityTable(latest, filters, draw), pageLinks(query, latest));
    }

    return {
      content: [
        pageHeader(t("page-activities"), t("activities-hint"), create),
        phaseFilter(filters),
        card("", h("div", { class: "list-controls" }, strategyFilter(filters), picker), list),
      ],
      update(next) {
        latest = next;
        draw();
      },
    };
  },
};

/**
 * @param {URLSearchParams} query
 * @returns {Filters}
 */
function filtersOf(query) {
  return { phase: query.get("phase"), strategy: query.get("strategy") };
}

/** @param {Filters} filters */
function phaseFilter(filters) {
  const links = [null, ...Object.keys(PHASE_TONES)].map((phase) =>
    h(
      "a",
      {
        href: withQuery("#/activities", { ...filters, phase }),
        "aria-current": phase === filters.phase && "true",
      },
      phase ? t(`phase-${phase}`) : t("all-phases"),
    ),
  );
  return h("nav", { class: "tabs", "aria-label": t("phase") }, links);
}

/**
 * Offers every strategy, because a sale may use one that this process cannot serve.
 *
 * @param {Filters} filters
 */
function strategyFilter(filters) {
  const select = h("select", { onchange });

  function onchange() {
    isChoosingStrategy = true;
    location.hash = withQuery("#/activities", { ...filters, strategy: select.value });
  }

  /** @param {string[]} names */
  function offer(names) {
    fill(select, h("option", { value: "" }, t("all-strategies")), options(names));
    select.value = filters.strategy ?? "";
  }

  offer(filters.strategy ? [filters.strategy] : []);
  if (isChoosingStrategy) {
    isChoosingStrategy = false;
    queueMicrotask(() => select.focus());
  }
  // If this fails, the frame reports the outage, and the filter can still be removed.
  request("GET", "v1/strategies").then(
    (/** @type {Strategy[]} */ strategies) => offer(strategies.map(({ name }) => name)),
    () => {},
  );
  return field(t("strategy"), select);
}

/**
 * @param {Overview} overview
 * @param {Filters} filters
 * @param {() => void} onSelect
 */
function activityTable({ items, alarms }, { phase, strategy }, onSelect) {
  if (items.length === 0) {
    return phase || strategy
      ? emptyState(t("filter-empty"), t("filter-empty-hint"))
      : emptyState(t("activities-empty"), t("activities-empty-hint"));
  }
  return table(items, [
    {
      heading: t("activity"),
      class: "wide",
      cell: ({ activity }) =>
        h(
          "div",
          { class: "selectable" },
          comparisonCheckbox(activity, onSelect),
          h("div", {}, activityLink(activity)),
        ),
    },
    {
      heading: t("phase"),
      cell: ({ activity }) => [
        phaseBadges(activity),
        COMPARISON_ID.test(activity.id) && badge("neutral", t("comparison")),
        activity.id in alarms && badge("bad", t("alarm")),
      ],
    },
    {
      heading: t("available"),
      cell: (item) => stockMeter(totalStock(item.activity), oversoldUnits(item)),
    },
    {
      heading: t("order-rate"),
      class: "number",
      cell: ({ traffic }) => formatNumber(traffic.orders_per_s),
    },
    { heading: t("backlog"), class: "number", cell: backlog },
    {
      heading: t("opens-at"),
      class: "wide",
      cell: ({ activity }) => formatTime(activity.opens_at),
    },
  ]);
}

/**
 * @param {URLSearchParams} query
 * @param {Overview} overview
 */
function pageLinks(query, { next }) {
  /** @param {string | null} cursor */
  const href = (cursor) => withQuery("#/activities", { ...filtersOf(query), cursor });
  return h(
    "div",
    { class: "buttons footer" },
    query.has("cursor") && h("a", { class: "button", href: href(null) }, t("first-page")),
    next && h("a", { class: "button", href: href(next) }, t("next-page")),
  );
}
