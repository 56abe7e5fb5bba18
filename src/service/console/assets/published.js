// Shows the published measurements of a strategy, with the conditions under which they hold.

import { h } from "./dom.js";
import { formatNumber, paragraph, t, translated } from "./text.js";
import { definitions } from "./widgets.js";

/**
 * Returns the batched and the unbatched rate in one line, so that strategies can be compared at a glance.
 *
 * @param {Strategy} strategy
 */
export function publishedSummary({ published }) {
  if (!published) {
    return undefined;
  }
  const parts = [
    t("published-summary-rate", { rate: published.batched.orders_per_s }),
    t("published-summary-unbatched", { rate: published.orders_per_s }),
  ];
  return h("span", { class: "published" }, parts.join(" · "));
}

/** @param {Strategy} strategy */
export function publishedDetails({ published }) {
  if (!published) {
    return h("p", {}, t("published-none"));
  }
  const values = [
    { label: t("published-rate"), value: published.batched.orders_per_s },
    { label: t("published-unbatched-rate"), value: published.orders_per_s },
    { label: t("published-p99"), value: published.p99_ms },
    { label: t("published-process-outage"), value: published.process_outage_s },
    { label: t("published-node-outage"), value: published.node_outage_s },
  ];
  const measured = values
    .filter(({ value }) => value !== undefined)
    .map(({ label, value }) => [label, formatNumber(value)]);
  return [
    h("h3", {}, t("published")),
    definitions("metrics", Object.fromEntries(measured)),
    h("p", {}, conditions(published.conditions, published.batched.batch_max)),
    h("p", {}, t("published-caveat", { report: published.conditions.report })),
  ];
}

/**
 * @param {PublishedConditions} conditions
 * @param {number} batchMax
 */
function conditions(conditions, batchMax) {
  const { replicated, round_trip_ms, version, date, p99_buyers_per_s, cores, processor } = conditions;
  const database = translated(`database-${conditions.database}`, conditions.database);
  return paragraph(
    replicated ? t("published-replicated", { database }) : t("published-single", { database }),
    t("published-machine", { cores, processor, delay: round_trip_ms }),
    t("published-batched", { count: batchMax }),
    p99_buyers_per_s !== undefined && t("published-load", { rate: p99_buyers_per_s }),
    t("published-version", { version: date ? `${version} (${date})` : version }),
  );
}
