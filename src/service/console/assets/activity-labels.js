// Describes an activity in the same words on every page.

import { h } from "./dom.js";
import { formatNumber, t } from "./text.js";
import { badge } from "./widgets.js";

/** @type {Record<Activity["phase"], Tone>} */
export const PHASE_TONES = {
  SCHEDULED: "accent",
  OPEN: "good",
  PAUSED: "warning",
  ENDED: "neutral",
  CLOSED: "neutral",
};
const NAMED_SKUS_MAX = 2;

/** @param {Activity} activity */
export function hasEnded({ phase }) {
  return phase === "ENDED" || phase === "CLOSED";
}

/**
 * @param {Activity} activity
 * @param {string} detail What precedes the id, below the name.
 */
export function activityLink(activity, detail = strategyLabel(activity)) {
  return [
    h("a", { href: `#/activity/${activity.id}` }, h("strong", {}, activityName(activity))),
    " ",
    rehearsalBadge(activity),
    h("small", {}, `${detail} · ${shortId(activity)}`),
  ];
}

/**
 * The id tells two sales with one name apart, and keeps a spreadsheet from reading a name as a date.
 *
 * @param {Activity} activity
 * @param {string} name
 */
export function activityLabel(activity, name = activityName(activity)) {
  return [name, activity.rehearsal && t("rehearsal"), shortId(activity)]
    .filter(Boolean)
    .join(" · ");
}

/** @param {Activity} activity */
export function rehearsalBadge({ rehearsal }) {
  return rehearsal && badge("warning", t("rehearsal"));
}

/** @param {Activity} activity */
function shortId({ id }) {
  return id.slice(-8);
}

/**
 * An activity without a name is named after what it sells.
 *
 * @param {Activity} activity
 */
export function activityName({ name, skus }) {
  if (name) {
    return name;
  }
  const names = skus
    .slice(0, NAMED_SKUS_MAX)
    .map(({ sku }) => sku)
    .join(", ");
  return skus.length > NAMED_SKUS_MAX ? `${names} +${skus.length - NAMED_SKUS_MAX}` : names;
}

/** @param {StrategySettings} settings */
export function strategyLabel({ strategy, guard = "none" }) {
  return guard === "none" ? strategy : `${strategy} + ${guard}`;
}

/**
 * A sale that is paused before its opening is both scheduled and paused.
 *
 * @param {Activity} activity
 * @returns {Activity["phase"][]}
 */
function phases({ phase, state }) {
  return phase === "SCHEDULED" && state === "PAUSED" ? [phase, state] : [phase];
}

/** @param {Activity} activity */
export function phaseLabel(activity) {
  return phases(activity)
    .map((phase) => t(`phase-${phase}`))
    .join(" · ");
}

/** @param {Activity} activity */
export function phaseBadges(activity) {
  return phases(activity).map((phase) => badge(PHASE_TONES[phase], t(`phase-${phase}`)));
}

/** @param {ActivityOverview} item */
export function backlog({ activity, traffic }) {
  const isUnknown = activity.booking === "async" && traffic.backlog === undefined;
  return isUnknown ? badge("warning", t("unknown")) : formatNumber(traffic.backlog);
}

/** @param {Activity} activity */
export function totalStock({ skus, available }) {
  return {
    left: available.reduce((sum, line) => sum + line.units, 0),
    total: skus.reduce((sum, line) => sum + line.stock, 0),
  };
}

/**
 * Lists the total stock of each SKU.
 *
 * @param {{ skus: SkuStock[] }} activity
 */
export function describeStock({ skus }) {
  return skus.map(({ sku, stock }) => `${sku} × ${formatNumber(stock)}`).join(", ");
}

/** @param {ActivityOverview} item */
export function oversoldUnits({ oversold = {} }) {
  return Object.values(oversold).reduce((sum, units) => sum + units, 0);
}

/**
 * Shows the stock count, unless an oversell has made it meaningless.
 *
 * @param {{ left: number, total: number }} stock
 * @param {number} oversold
 */
export function stockMeter({ left, total }, oversold) {
  if (oversold > 0) {
    return badge("bad", t("oversold", { units: oversold }));
  }
  return [
    t("stock-left", { left, total }),
    h("progress", { value: left, max: Math.max(total, 1), "aria-hidden": "true" }),
  ];
}
