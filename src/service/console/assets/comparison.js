// Shows the results of several sales side by side. It ranks nothing, because their loads differ.

import { activityLabel, activityLink } from "./activity-labels.js";
import { isProblem } from "./api.js";
import { COMPARED_MAX, comparedIds, selectForComparison } from "./comparison-picker.js";
import { saleConditions } from "./conditions.js";
import { downloadCsv } from "./csv.js";
import { h } from "./dom.js";
import { metricGroups } from "./metrics.js";
import { readResults, recordNotice } from "./results.js";
import { sideBySide } from "./side-by-side.js";
import { formatTime, paragraph, t } from "./text.js";
import { timelineChart } from "./timeline.js";
import {
  badge,
  button,
  card,
  deferred,
  emptyState,
  notice,
  pageHeader,
  refreshControls,
} from "./widgets.js";

/** @type {Page} */
export const comparisonPage = {
  name: "compare",
  parent: "activities",
  render({ query }) {
    const ids = comparedIds(query);
    const back = h("a", { class: "button", href: "#/activities" }, t("compare-change"));
    return {
      content: [
        pageHeader(t("compare-title"), t("compare-hint"), back),
        deferred((reload) => comparison(ids, reload)),
      ],
    };
  },
};

/**
 * @param {string[]} ids
 * @param {() => void} reload
 */
async function comparison(ids, reload) {
  const shownIds = ids.slice(0, COMPARED_MAX);
  const found = await Promise.all(shownIds.map(resultsIfKept));
  const sales = found.filter((sale) => sale !== undefined);
  const missingIds = shownIds.filter((_, index) => !found[index]);
  selectForComparison(sales.map(({ activity }) => activity.id));

  const omissions = [
    ids.length > COMPARED_MAX && notice("warning", t("compare-too-many", { max: COMPARED_MAX })),
    missingIds.map((id) => notice("warning", t("compare-missing", { id }), t("not-found-hint"))),
  ];
  if (sales.length === 0) {
    const hint = t("compare-select", { max: COMPARED_MAX });
    return [omissions, card("", emptyState(t("compare-empty"), hint))];
  }

  const download = button(t("compare-csv"), () => downloadCsv("flashlock-sales.csv", rows(sales)));
  return [
    omissions,
    caveat(sales),
    card(
      "",
      h("div", { class: "buttons toolbar" }, refreshControls(reload), download),
      saleTable(sales),
      h("small", {}, paragraph(t("compare-dash"), t("results-hint"))),
    ),
    h("h2", {}, t("timeline")),
    h("p", { class: "muted" }, t("compare-scales")),
    h(
      "div",
      { class: "columns" },
      sales.map((sale) =>
        card("", h("h3", {}, activityLink(sale.activity)), recordNotice(sale), timelineChart(sale)),
      ),
    ),
  ];
}

/**
 * A shared address can outlive one of its sales, or be cut short.
 *
 * @param {string} id
 */
async function resultsIfKept(id) {
  try {
    return await readResults(id);
  } catch (error) {
    if (isProblem(error, "not-found", "invalid-request")) {
      return undefined;
    }
    throw error;
  }
}

/** @param {SaleResults[]} sales */
function caveat(sales) {
  return sales.every(({ activity }) => activity.rehearsal)
    ? notice("accent", t("compare-rehearsals"), t("compare-rehearsals-hint"))
    : notice("accent", t("compare-caveat"), t("compare-caveat-hint"));
}

/** @param {SaleResults[]} sales */
function saleTable(sales) {
  return sideBySide({
    title: t("compare-title"),
    corner: t("activity"),
    subjects: sales,
    conditions: saleConditions(),
    heading: ({ activity, periods }) => [
      activityLink(activity),
      h("small", {}, formatTime(activity.opens_at)),
      periods && badge("accent", t("period-count", { count: periods.length })),
    ],
    label: columnLabel,
  });
}

/**
 * The rehearsals of a sale differ only in their strategy. A sale with periods has no single one.
 *
 * @param {SaleResults} sale
 */
function columnLabel({ activity, periods }) {
  const isKnownByStrategy = !periods && (activity.rehearsal || !activity.name);
  return isKnownByStrategy ? activityLabel(activity, activity.strategy) : activityLabel(activity);
}

/**
 * Returns the headings and one row per sale. The name is the only text that users control. It comes
 * first, where even a spreadsheet that expects semicolons honours its quotes.
 *
 * @param {SaleResults[]} sales
 */
function rows(sales) {
  const columns = metricGroups(sales).flatMap(({ title, metrics }) =>
    metrics.map(({ label, read }) => ({ heading: t("csv-heading", { title, label }), read })),
  );
  const headings = columns.map(({ heading }) => heading);
  return [
    [t("name"), t("activity-id"), t("opens-at"), t("csv-read-at"), ...headings],
    ...sales.map((sale) => [
      activityLabel(sale.activity),
      sale.activity.id,
      sale.activity.opens_at,
      sale.read_at,
      ...columns.map(({ read }) => read(sale)),
    ]),
  ];
}
