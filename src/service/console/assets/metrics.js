// Labels the values in the results of sales. A sale's page, the comparison and its CSV all list these.

import { saleConditions } from "./conditions.js";
import { t, translated } from "./text.js";

/**
 * Returns the conditions and the metrics that at least one of the sales has. The lists of SKUs are
 * left out.
 *
 * @param {SaleResults[]} sales
 */
export function metricGroups(sales) {
  const conditions = saleConditions().filter(({ namesSkus }) => !namesSkus);
  const groups = [{ title: t("conditions"), metrics: conditions }, ...measurementGroups(sales)];
  return knownMetrics(groups, sales);
}

/**
 * @param {Measurements[]} sales Sales, or the periods of one.
 * @returns {MetricGroup<Measurements>[]}
 */
export function measurementGroups(sales) {
  return [
    purchases(sales),
    speed(),
    orderCounts(),
    distribution(t("latency-winners"), (sale) => sale.latency_ms?.winners),
    distribution(t("latency-losers"), (sale) => sale.latency_ms?.losers),
    distribution(t("lock-wait"), (sale) => sale.contention?.lock_wait_ms),
    distribution(t("lock-hold"), (sale) => sale.contention?.lock_hold_ms),
    distribution(t("batch-sizes"), (sale) => sale.contention?.batch_size),
    contention(),
  ];
}

/**
 * Keeps the metrics that at least one of the subjects has, and the groups that still have any.
 *
 * @template Subject
 * @param {MetricGroup<Subject>[]} groups
 * @param {Subject[]} subjects
 */
export function knownMetrics(groups, subjects) {
  /** @param {Metric<Subject>} metric */
  const isKnown = (metric) => subjects.some((subject) => metric.read(subject) !== undefined);
  return groups
    .map((group) => ({ ...group, metrics: group.metrics.filter(isKnown) }))
    .filter(({ metrics }) => metrics.length > 0);
}

/**
 * @param {Measurements[]} sales
 * @returns {MetricGroup<Measurements>}
 */
function purchases(sales) {
  const counts = sales.flatMap((sale) => sale.purchases ?? []);
  counts.sort((first, second) => first.status - second.status);
  const statuses = new Map(counts.map(({ outcome, status }) => [outcome, status]));
  const outcomes = [...statuses].flatMap(([outcome, status]) => {
    const name = translated(`outcome-${outcome}`, translated(`api-problem-${outcome}`, outcome));
    /** @param {Measurements} sale */
    const entries = (sale) => sale.purchases?.filter((entry) => entry.outcome === outcome);
    const causes = new Set(sales.flatMap((sale) => Object.keys(entries(sale)?.[0]?.causes ?? {})));
    return [
      {
        label: t("outcome-with-status", { name, status }),
        /** @param {Measurements} sale */
        read: (sale) => sum(entries(sale)),
      },
      ...[...causes].sort().map((cause) => ({
        label: t("outcome-with-cause", { name, cause }),
        /** @param {Measurements} sale */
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

/** @returns {MetricGroup<Measurements>} */
function speed() {
  return {
    title: t("speed"),
    metrics: [
      { label: t("speed-orders"), read: (sale) => sale.speed.orders },
      { label: t("speed-peak"), read: (sale) => sale.speed.peak_orders_per_s },
      { label: t("speed-sell-out"), read: (sale) => sale.speed.time_to_sell_out_s },
      { label: t("speed-sell-out-stock"), read: (sale) => sale.speed.stock_at_sell_out },
    ],
  };
}

/** @returns {MetricGroup<Measurements>} */
function orderCounts() {
  return {
    title: t("order-counts"),
    metrics: [
      { label: t("status-PENDING_PAYMENT"), read: (sale) => sale.orders?.pending_payment },
      { label: t("status-PAID"), read: (sale) => sale.orders?.paid },
      { label: t("reason-timeout"), read: (sale) => sale.orders?.expired },
      { label: t("reason-user"), read: (sale) => sale.orders?.cancelled },
      { label: t("order-counts-refunded"), read: (sale) => sale.orders?.refunded },
      { label: t("order-counts-sold-out"), read: (sale) => sale.orders?.sold_out },
    ],
  };
}

/**
 * @param {string} title
 * @param {(sale: Measurements) => Distribution | undefined} select
 * @returns {MetricGroup<Measurements>}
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

/** @returns {MetricGroup<Measurements>} */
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
