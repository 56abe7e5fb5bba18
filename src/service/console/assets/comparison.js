// Shows the results of several sales side by side. It ranks nothing, because their loads differ.

import { activityLabel, activityLink } from "./activity-labels.js";
import { isProblem } from "./api.js";
import { COMPARED_MAX, comparedIds, selectForComparison } from "./comparison-picker.js";
import { downloadCsv } from "./csv.js";
import { h } from "./dom.js";
import { formatValue, metricGroups } from "./metrics.js";
import { readResults, recordNotice } from "./results.js";
import { paragraph, t } from "./text.js";
import { timelineChart } from "./timeline.js";
import {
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
    notice("accent", t("compare-caveat"), t("compare-caveat-hint")),
    card(
      "",
      h("div", { class: "buttons toolbar" }, refreshControls(reload), download),
      sideBySide(sales),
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
function sideBySide(sales) {
  const names = sales.map(({ activity }) => h("th", { scope: "col" }, activityLink(activity)));
  const labels = sales.map(({ activity }) =>
    activityLabel(activity, activity.name ?? activity.strategy),
  );
  const sections = metricGroups(sales).map(({ title, metrics, needsRecord }, index) => {
    // The table is several screens long, so each later section labels its columns again.
    const heading = [
      h("th", { scope: "rowgroup" }, title),
      labels.map((label) => h("td", {}, index > 0 && h("small", {}, label))),
    ];
    const lines = metrics.map(({ label, read }) => {
      const cells = sales.map((sale) =>
        needsRecord && sale.record === "none"
          ? h("td", { class: "muted" }, t("record-none"))
          : h("td", {}, formatValue(read(sale))),
      );
      return h("tr", {}, h("th", { scope: "row" }, label), cells);
    });
    return h("tbody", {}, h("tr", { class: "section" }, heading), lines);
  });
  const head = h("thead", {}, h("tr", {}, h("th", { scope: "col" }, t("activity")), names));
  return h(
    "div",
    { class: "scroll", role: "region", tabindex: 0, "aria-label": t("compare-title") },
    h("table", { class: "side-by-side" }, head, sections),
  );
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
