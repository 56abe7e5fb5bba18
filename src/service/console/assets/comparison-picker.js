// Selects the sales to compare. The selection outlasts a change of the list's filters or page.

import { activityLabel } from "./activity-labels.js";
import { h } from "./dom.js";
import { t } from "./text.js";
import { button } from "./widgets.js";

export const COMPARED_MAX = 6;

/** @type {Set<string>} */
let selected = new Set();

/** @param {string[]} ids */
export function selectForComparison(ids) {
  selected = new Set(ids);
}

/**
 * Returns the distinct ids in the address of a comparison.
 *
 * @param {URLSearchParams} query
 */
export function comparedIds(query) {
  const ids = (query.get("sales") ?? "").split(",").map((id) => id.trim().toLowerCase());
  return [...new Set(ids.filter(Boolean))];
}

/**
 * @param {Activity} activity
 * @param {() => void} onChange
 */
export function comparisonCheckbox(activity, onChange) {
  const { id } = activity;

  function onclick() {
    if (!selected.delete(id)) {
      selected.add(id);
    }
    onChange();
  }

  return h("input", {
    type: "checkbox",
    "aria-label": t("compare-sale", { name: activityLabel(activity) }),
    checked: selected.has(id),
    disabled: !selected.has(id) && selected.size >= COMPARED_MAX,
    onclick,
  });
}

/** @param {() => void} onChange */
export function comparisonControls(onChange) {
  const compare = button(t("compare"), () => {
    location.hash = `#/compare?sales=${[...selected].join(",")}`;
  });
  compare.disabled = selected.size < 2;
  const clear = button(t("compare-clear"), () => {
    selected.clear();
    onChange();
  });
  clear.disabled = selected.size === 0;

  const status =
    selected.size === 0
      ? t("compare-select", { max: COMPARED_MAX })
      : t("compare-selected", { count: selected.size, max: COMPARED_MAX });
  return [h("small", { role: "status" }, status), clear, compare];
}
