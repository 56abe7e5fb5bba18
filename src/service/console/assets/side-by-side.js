// A table with a column for each sale or period, and a row for each condition and metric.

import { h } from "./dom.js";
import { knownMetrics, measurementGroups } from "./metrics.js";
import { formatValue, t } from "./text.js";

/** A longer value, such as a list of a hundred SKUs, is collapsed. */
const VALUE_LENGTH_MAX = 120;
const PREVIEW_LENGTH = 40;

/**
 * The conditions in which the subjects differ come first, and are marked.
 *
 * @template {Measurements} Subject
 * @param {object} table
 * @param {string} table.title
 * @param {string} table.corner The heading of the first column.
 * @param {Subject[]} table.subjects
 * @param {Metric<Subject>[]} table.conditions
 * @param {(subject: Subject) => Content} table.heading
 * @param {(subject: Subject) => string} table.label A short form of the heading.
 */
export function sideBySide({ title, corner, subjects, conditions, heading, label }) {
  /** @param {Metric<Subject>} condition */
  const differs = ({ read }) => new Set(subjects.map(read)).size > 1;
  /** @type {MetricGroup<Subject>[]} */
  const groups = [
    { title: t("conditions-different"), metrics: conditions.filter(differs), isMarked: true },
    { title: t("conditions-equal"), metrics: conditions.filter((it) => !differs(it)) },
    ...measurementGroups(subjects),
  ];

  const sections = knownMetrics(groups, subjects).map((group, index) => {
    // The table is several screens long, so each later section labels its columns again.
    const labels = subjects.map((it) => h("td", {}, index > 0 && h("small", {}, label(it))));
    return h(
      "tbody",
      { class: group.isMarked && "marked" },
      h("tr", { class: "section" }, h("th", { scope: "rowgroup" }, group.title), labels),
      rows(group, subjects),
    );
  });
  const headings = subjects.map((subject) => h("th", { scope: "col" }, heading(subject)));
  const head = h("thead", {}, h("tr", {}, h("th", { scope: "col" }, corner), headings));
  return h(
    "div",
    { class: "scroll", role: "region", tabindex: 0, "aria-label": title },
    h("table", { class: "side-by-side" }, head, sections),
  );
}

/**
 * @template {Measurements} Subject
 * @param {MetricGroup<Subject>} group
 * @param {Subject[]} subjects
 */
function rows({ metrics, needsRecord }, subjects) {
  return metrics.map(({ label, read, namesSkus }) => {
    const cells = subjects.map((subject) => {
      if (needsRecord && subject.record === "none") {
        return h("td", { class: "muted" }, t("record-none"));
      }
      const text = formatValue(read(subject));
      return namesSkus ? h("td", { class: "skus" }, collapsed(text)) : h("td", {}, text);
    });
    return h("tr", {}, h("th", { scope: "row" }, label), cells);
  });
}

/** @param {string} text */
function collapsed(text) {
  if (text.length <= VALUE_LENGTH_MAX) {
    return text;
  }
  const preview = [...text].slice(0, PREVIEW_LENGTH).join("");
  return h("details", {}, h("summary", {}, `${preview}…`), text);
}
