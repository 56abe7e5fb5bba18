// Lists the conditions under which a sale ran: its settings, its stock and its processes.

import { describeStock, phaseLabel, strategyLabel, totalStock } from "./activity-labels.js";
import { settingKey } from "./settings.js";
import { formatNumber, formatValue, t } from "./text.js";

/**
 * The settings that can differ between the periods of one sale, by their JSON paths.
 *
 * @type {Record<string, (settings: StrategySettings) => Value>}
 */
const STRATEGY_SETTINGS = {
  strategy: strategyLabel,
  booking: ({ booking }) => t(`booking-${booking}`),
  batch_max: ({ batch_max }) => batch_max,
  buckets: ({ buckets }) => buckets,
  gate: ({ gate }) => gate && t("yes"),
  "lock.scope": ({ lock }) => lock && t(`lock-scope-${lock.scope ?? "activity"}`),
  "lock.ttl_ms": ({ lock }) => lock?.ttl_ms,
  "lock.wait_ms": ({ lock }) => lock?.wait_ms,
  "lock.watchdog": ({ lock }) => lock && yesOrNo(lock.watchdog),
};

/**
 * The settings that hold for a whole sale, by their JSON paths.
 *
 * @type {Record<string, (activity: Activity) => Value>}
 */
const SALE_SETTINGS = {
  rehearsal: ({ rehearsal }) => rehearsal && t("yes"),
  deduct: ({ deduct = "on-order" }) => t(`deduct-${deduct}`),
  pay_window_s: ({ pay_window_s }) => pay_window_s,
  units_per_user_max: ({ units_per_user_max }) => units_per_user_max,
  limits: ({ limits = true }) => yesOrNo(limits),
  "rate_limits.per_user.rate_per_s": ({ rate_limits }) => rate_limits?.per_user?.rate_per_s,
  "rate_limits.per_user.burst": ({ rate_limits }) => rate_limits?.per_user?.burst,
  "rate_limits.per_sku.rate_per_s": ({ rate_limits }) => rate_limits?.per_sku?.rate_per_s,
  "rate_limits.per_sku.burst": ({ rate_limits }) => rate_limits?.per_sku?.burst,
  "rate_limits.shared": ({ rate_limits }) => (rate_limits?.shared ? t("yes") : undefined),
};

/** @returns {Metric<StrategySettings>[]} */
export function strategyConditions() {
  return labelled(STRATEGY_SETTINGS);
}

/**
 * Lists a strategy and its settings in one line.
 *
 * @param {StrategySettings} settings
 */
export function describeStrategy(settings) {
  return strategyConditions()
    .filter(({ read }) => read(settings) !== undefined)
    .map(({ label, read }) => t("labelled-value", { label, value: formatValue(read(settings)) }))
    .join(" · ");
}

/** @returns {Metric<SaleResults>[]} */
export function saleConditions() {
  return [
    ...strategyConditions().map(overPeriods),
    { label: t("periods"), read: ({ periods }) => periods?.length },
    { label: t("phase"), read: ({ activity }) => phaseLabel(activity) },
    { label: t("scheduled-minutes"), read: ({ activity }) => scheduledMinutes(activity) },
    ...stockConditions(),
    ...labelled(SALE_SETTINGS).map(ofActivity),
    { label: t("processes"), read: ({ processes }) => processes },
    { label: t("record"), read: ({ record }) => t(`record-${record}`) },
  ];
}

/**
 * The time to sell out belongs to the stock at that time, so later changes are listed separately.
 *
 * @returns {Metric<SaleResults>[]}
 */
function stockConditions() {
  /** @param {SaleResults} sale */
  const measured = ({ activity, speed }) => speed.stock_at_sell_out ?? totalStock(activity).total;
  /** @param {SaleResults} sale */
  const added = (sale) => totalStock(sale.activity).total - measured(sale);
  return [
    { label: t("stock"), read: measured },
    { label: t("stock-added-later"), read: (sale) => positive(added(sale)) },
    { label: t("stock-removed-later"), read: (sale) => positive(-added(sale)) },
    { label: t("sku-count"), read: ({ activity }) => activity.skus.length },
    {
      label: t("sku-stocks"),
      namesSkus: true,
      read: ({ activity }) => describeStock({ skus: sortedSkus(activity) }),
    },
    { label: t("sku-limits"), namesSkus: true, read: ({ activity }) => skuLimits(activity) },
  ];
}

/** @param {Activity} activity */
function sortedSkus({ skus }) {
  return [...skus].sort((first, second) => first.sku.localeCompare(second.sku));
}

/** @param {Activity} activity */
function skuLimits(activity) {
  const limits = sortedSkus(activity)
    .filter(({ units_per_user_max }) => units_per_user_max !== undefined)
    .map(({ sku, units_per_user_max }) => `${sku} ≤ ${formatNumber(units_per_user_max)}`);
  return limits.length > 0 ? limits.join(", ") : undefined;
}

/** @param {Activity} activity */
function scheduledMinutes({ opens_at, closes_at }) {
  return Math.round((Date.parse(closes_at) - Date.parse(opens_at)) / 6000) / 10;
}

/**
 * A sale's results cover all of its periods, so a setting that has changed lists each of its values.
 *
 * @param {Metric<StrategySettings>} setting
 * @returns {Metric<SaleResults>}
 */
function overPeriods({ label, read }) {
  return {
    label,
    read({ activity, periods }) {
      const all = (periods ?? [activity]).map(read);
      const values = all.filter((value, index) => index === 0 || value !== all[index - 1]);
      return values.length === 1 ? values[0] : values.map(formatValue).join(" → ");
    },
  };
}

/**
 * @param {Metric<Activity>} setting
 * @returns {Metric<SaleResults>}
 */
function ofActivity({ label, read }) {
  return { label, read: ({ activity }) => read(activity) };
}

/**
 * @template Subject
 * @param {Record<string, (subject: Subject) => Value>} settings
 * @returns {Metric<Subject>[]}
 */
function labelled(settings) {
  return Object.entries(settings).map(([path, read]) => ({ label: t(settingKey(path)), read }));
}

/** @param {boolean} flag */
function yesOrNo(flag) {
  return flag ? t("yes") : t("no");
}

/** @param {number} number */
function positive(number) {
  return number > 0 ? number : undefined;
}
