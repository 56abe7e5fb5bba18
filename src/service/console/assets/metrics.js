// Labels the values in the results of sales. A sale's page, the comparison and its CSV all list these.

import { phaseLabel, strategyLabel, totalStock } from "./activity-labels.js";
import { formatNumber, MISSING, t, translated } from "./text.js";

/**
 * @typedef {string | number | undefined} Value Undefined if it is unknown or does not apply.
 * @typedef {{ label: string, read(sale: SaleResults): Value }} Metric
 * @typedef {{ title: string, metrics: Metric[], needsRecord?: boolean }} MetricGroup
 */

/**
 * Returns the metrics that at least one of the sales has.
 *
 * @param {SaleResults[]} sales
 * @returns {MetricGroup[]}
 */
export function metricGroups(sales) {
  const groups = [
    conditions(),
    purchases(sales),
    speed(),
    distribution(t("latency-winners"), (sale) => sale.latency_ms?.winners),
    distribution(t("latency-losers"), (sale) => sale.latency_ms?.losers),
    distribution(t("lock-wait"), (sale) => sale.contention?.lock_wait_ms),
    distribution(t("lock-hold"), (sale) => sale.contention?.lock_hold_ms),
    distribution(t("batch-sizes"), (sale) => sale.contention?.batch_size),
    contention(),
  ];
  /** @param {Metric} metric */
  const isKnown = (metric) => sales.some((sale) => metric.read(sale) !== undefined);
  return groups
    .map((group) => ({ ...group, metrics: group.metrics.filter(isKnown) }))
    .filter(({ metrics }) => metrics.length > 0);
}

/** @param {Value} value */
export function formatValue(value) {
  return typeof value === "number" ? formatNumber(value) : (value ?? MISSING);
}

/** @returns {MetricGroup} */
function conditions() {
  /**
   * @param {string} key
   * @param {(activity: Activity) => Value} read
   * @returns {Metric}
   */
  const setting = (key, read) => ({ label: t(key), read: (sale) => read(sale.activity) });
  const metrics = [
    setting("strategy", strategyLabel),
    setting("phase", phaseLabel),
    setting("stock", (activity) => totalStock(activity).total),
    setting("booking", ({ booking }) => t(`booking-${booking}`)),
    setting("deduct", ({ deduct = "on-order" }) => t(`deduct-${deduct}`)),
    setting("batch-max", ({ batch_max }) => batch_max),
    setting("buckets", ({ buckets }) => buckets),
    setting("gate", ({ gate }) => gate && t("yes")),
    setting("lock-scope", ({ lock }) => lock && t(`lock-scope-${lock.scope ?? "activity"}`)),
    setting("lock-ttl-ms", ({ lock }) => lock?.ttl_ms),
    setting("lock-wait-ms", ({ lock }) => lock?.wait_ms),
    setting("limits", ({ limits = true }) => (limits ? t("yes") : t("no"))),
    setting("rate-limits-per-user-rate-per-s", (it) => it.rate_limits?.per_user?.rate_per_s),
    setting("rate-limits-per-sku-rate-per-s", (it) => it.rate_limits?.per_sku?.rate_per_s),
  ];
  return {
    title: t("conditions"),
    metrics: [
      ...metrics,
      { label: t("processes"), read: (sale) => sale.processes },
      { label: t("record"), read: (sale) => t(`record-${sale.record}`) },
    ],
  };
}

/**
 * @param {SaleResults[]} sales
 * @returns {MetricGroup}
 */
function purchases(sales) {
  const counts = sales.flatMap((sale) => sale.purchases ?? []);
  counts.sort((first, second) => first.status - second.status);
  const statuses = new Map(counts.map(({ outcome, status }) => [outcome, status]));
  const outcomes = [...statuses].flatMap(([outcome, status]) => {
    const name = translated(`outcome-${outcome}`, translated(`api-problem-${outcome}`, outcome));
    /** @param {SaleResults} sale */
    const entries = (sale) => sale.purchases?.filter((entry) => entry.outcome === outcome);
    const causes = new Set(sales.flatMap((sale) => Object.keys(entries(sale)?.[0]?.causes ?? {})));
    return [
      {
        label: t("outcome-with-status", { name, status }),
        /** @param {SaleResults} sale */
        read: (sale) => sum(entries(sale)),
      },
      ...[...causes].sort().map((cause) => ({
        label: t("outcome-with-cause", { name, cause }),
        /** @param {SaleResults} sale */
        read: (sale) => sum(entries(sale)?.map((entry) => ({ count: entry.causes?.[cause] ?? 0 }))),
      })),
    ];
  });
  return {
    title: t("purchases"),
    needsRecord: true,
    metrics: [{ label: t("purchases-all"), read: (sale) => sum(sale.purchases) }, ...outcomes],
  };
}

/** @param {{ count: number }[] | undefined} entries */
function sum(entries) {
  return entries?.reduce((total, { count }) => total + count, 0);
}

/** @returns {MetricGroup} */
function speed() {
  return {
    title: t("speed"),
    metrics: [
      { label: t("speed-orders"), read: (sale) => sale.speed.orders },
      { label: t("speed-peak"), read: (sale) => sale.speed.peak_orders_per_s },
      { label: t("speed-sell-out"), read: (sale) => sale.speed.time_to_sell_out_s },
    ],
  };
}

/**
 * @param {string} title
 * @param {(sale: SaleResults) => Distribution | undefined} select
 * @returns {MetricGroup}
 */
function distribution(title, select) {
  return {
    title,
    needsRecord: true,
    metrics: [
      { label: "p50", read: (sale) => select(sale)?.p50 },
      { label: "p99", read: (sale) => select(sale)?.p99 },
      { label: t("maximum"), read: (sale) => select(sale)?.max },
      { label: t("samples"), read: (sale) => select(sale)?.count },
    ],
  };
}

/** @returns {MetricGroup} */
function contention() {
  return {
    title: t("contention"),
    needsRecord: true,
    metrics: [
      { label: t("conflicts"), read: (sale) => sale.contention?.conflicts },
      { label: t("rejected-writes"), read: (sale) => sale.contention?.rejected_writes },
    ],
  };
}
