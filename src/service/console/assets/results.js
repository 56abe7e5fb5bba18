// Reads the results of a sale, and keeps them up to date on its page.

import { hasEnded } from "./activity-labels.js";
import { poll, request } from "./api.js";
import { h, patch } from "./dom.js";
import { metricGroups } from "./metrics.js";
import { periodTable } from "./periods.js";
import { formatValue, t } from "./text.js";
import { timelineChart } from "./timeline.js";
import { definitions, errorNotice, notice, spinner } from "./widgets.js";

/** The service's results lag by up to this time. */
const POLL_INTERVAL_MS = 2000;
/** Processes store their last purchases shortly after a sale ends. Then only unpaid orders change. */
const READS_AFTER_END = 4;

/**
 * @param {string} id
 * @returns {Promise<SaleResults>}
 */
export function readResults(id) {
  return request("GET", `v1/activities/${encodeURIComponent(id)}/results`);
}

/**
 * Returns an element that shows a sale's results, and updates them until `signal` aborts.
 *
 * @param {string} id
 * @param {AbortSignal} signal
 */
export function liveResults(id, signal) {
  const failure = h("div");
  const values = h("div", {}, spinner());
  let readsAfterEnd = 0;

  async function update() {
    if (readsAfterEnd >= READS_AFTER_END) {
      return;
    }
    try {
      const results = await readResults(id);
      readsAfterEnd += Number(hasEnded(results.activity) && !results.orders?.pending_payment);
      patch(failure);
      patch(values, resultsView(results));
    } catch (error) {
      patch(failure, errorNotice(error, t("retrying")));
      values.querySelector(".loading")?.remove();
    }
  }

  poll(update, POLL_INTERVAL_MS, signal);
  return h("div", {}, failure, values);
}

/** @param {SaleResults} results */
function resultsView(results) {
  const groups = metricGroups([results]).map(({ title, metrics }) => {
    const values = metrics.map(({ label, read }) => [label, formatValue(read(results))]);
    return h("div", {}, h("h3", {}, title), definitions("metrics", Object.fromEntries(values)));
  });
  return [
    recordNotice(results),
    h("h2", {}, t("timeline")),
    timelineChart(results),
    h("div", { class: "metric-groups" }, groups),
    results.periods && h("div", { class: "periods" }, periodTable(results.periods, results)),
    h("small", {}, t("results-hint")),
  ];
}

/**
 * Explains why some or all of a sale's purchases are missing from its results.
 *
 * @param {SaleResults} results
 */
export function recordNotice({ record }) {
  return record !== "full" && notice("warning", t(`record-${record}`), t(`record-${record}-hint`));
}
