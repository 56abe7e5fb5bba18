// Shows the published measurements of a strategy, with the conditions under which they hold.

import { h } from "./dom.js";
import { formatNumber, paragraph, t, translated } from "./text.js";
import { definitions } from "./widgets.js";

/**
 * Returns the rate and the p99 in one line, so that strategies can be compared at a glance.
 *
 * @param {Strategy} strategy
 */
export function publishedSummary({ published }) {
  const { orders_per_s: rate, p99_ms: p99 } = published ?? {};
  const parts = [
    rate !== undefined && t("published-summary-rate", { rate }),
    p99 !== undefined && t("published-summary-p99", { p99 }),
  ].filter(Boolean);
  return parts.length > 0 && h("span", { class: "published" }, parts.join(" · "));
}

/** @param {Strategy} strategy */
export function publishedDetails({ published }) {
  if (!published) {
    return h("p", {}, t("published-none"));
  }
  const values = [
    { label: t("order-rate"), value: published.orders_per_s },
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
    h("p", {}, conditions(published.conditions)),
    h("p", {}, t("published-caveat", { report: published.conditions.report })),
  ];
}

/** @param {PublishedConditions} conditions */
function conditions(conditions) {
  const { replicated, round_trip_ms, batch_max, p99_buyers_per_s, cores, processor } = conditions;
  const database = translated(`database-${conditions.database}`, conditions.database);
  return paragraph(
    replicated ? t("published-replicated", { database }) : t("published-single", { database }),
    t("published-machine", { cores, processor, delay: round_trip_ms }),
    batch_max === 1 ? t("published-unbatched") : t("published-batched", { count: batch_max }),
    p99_buyers_per_s !== undefined && t("published-load", { rate: p99_buyers_per_s }),
  );
}
