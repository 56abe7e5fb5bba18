// Draws a sale's orders and refusals over time, with the classes of the report's charts.
//
// Refusals can outnumber orders a thousand times, so each series has a panel with its own scale.
// Horizontal positions are percentages, so the labels keep their size at any width.

import { strategyLabel } from "./activity-labels.js";
import { h, svg } from "./dom.js";
import { formatNumber, formatTime, t } from "./text.js";
import { TimeAxis } from "./time-axis.js";
import { emptyState } from "./widgets.js";

const TITLE_HEIGHT = 24;
const PLOT_HEIGHT = 64;
const PANEL_HEIGHT = TITLE_HEIGHT + PLOT_HEIGHT + 6;
const AXIS_HEIGHT = 16;
const PERIODS_HEIGHT = 20;
/** These keep a short burst in a long sale, and a small count beside a large one, visible. */
const BAR_WIDTH_MIN_PERCENT = 0.5;
const BAR_HEIGHT_MIN = 1.5;
/** On a phone, a duration and a period's number need this much of the axis. */
const DURATION_WIDTH_PERCENT = 14;
const NUMBER_WIDTH_PERCENT = 4;

/** @param {SaleResults} results */
export function timelineChart({ activity, record, periods = [], speed: { timeline, step_s } }) {
  if (timeline.length === 0) {
    return emptyState(record === "none" ? t("orders-empty") : t("timeline-empty"), "");
  }
  const changes = periods.filter((it) => Date.parse(it.began_at) > Date.parse(activity.opens_at));
  const lastChangeMs = Math.max(...changes.map(({ began_at }) => Date.parse(began_at)));
  const axis = new TimeAxis(timeline, step_s, lastChangeMs);

  /** @type {("orders" | "refusals")[]} */
  const series = record === "none" ? ["orders"] : ["orders", "refusals"];
  const panels = series.map((name, index) =>
    svg(
      "g",
      { transform: `translate(0 ${index * PANEL_HEIGHT})` },
      compressedStretches(axis),
      panel(name, timeline, step_s, axis),
      periodLines(changes, axis),
    ),
  );
  const panelsHeight = series.length * PANEL_HEIGHT;
  const height = panelsHeight + (periods.length > 0 ? PERIODS_HEIGHT : 0) + AXIS_HEIGHT;
  const end = `+${formatDuration(axis.durationS)}`;
  const chart = svg(
    "svg",
    { class: "chart timeline", role: "img", "aria-label": t("timeline"), width: "100%", height },
    panels,
    periodNumbers(periods, axis, panelsHeight + PERIODS_HEIGHT / 2),
    svg("text", { class: "muted", y: height - 4 }, formatTime(timeline[0].at)),
    svg("text", { class: "muted end", x: "100%", y: height - 4 }, end),
  );
  return [
    chart,
    periods.length > 0 && periodLegend(periods),
    axis.compressed.length > 0 && h("small", {}, t("timeline-compressed")),
  ];
}

/**
 * @param {"orders" | "refusals"} name
 * @param {TimelinePoint[]} timeline
 * @param {number} stepS
 * @param {TimeAxis} axis
 */
function panel(name, timeline, stepS, axis) {
  const points = timeline
    .map((point) => ({ at: point.at, count: point[name] ?? 0 }))
    .filter(({ count }) => count > 0);
  const peak = Math.max(0, ...points.map(({ count }) => count));
  const baseline = TITLE_HEIGHT + PLOT_HEIGHT;

  const bars = points.map(({ at, count }) => {
    const start = axis.percent(Date.parse(at));
    const end = axis.percent(Date.parse(at) + stepS * 1000);
    const width = Math.max(BAR_WIDTH_MIN_PERCENT, 0.9 * (end - start));
    const x = Math.min(start, 100 - width);
    const height = Math.max(BAR_HEIGHT_MIN, (PLOT_HEIGHT * count) / peak);
    return svg(
      "rect",
      { class: name, x: `${x}%`, y: baseline - height, width: `${width}%`, height },
      svg("title", {}, `${formatTime(at)} · ${formatNumber(count)}`),
    );
  });
  const title = t(`timeline-${name}`, { step: stepS === 1 ? t("second") : formatDuration(stepS) });
  const scale = peak > 0 ? t("timeline-peak", { count: peak }) : t("timeline-none");
  const labelY = TITLE_HEIGHT - 6;
  return [
    svg("text", { y: labelY }, title),
    svg("text", { class: "muted end", x: "100%", y: labelY }, scale),
    [TITLE_HEIGHT, baseline].map((y) => svg("line", { class: "grid", x2: "100%", y1: y, y2: y })),
    bars,
  ];
}

/**
 * Shades each compressed stretch of a panel, and states its duration.
 *
 * @param {TimeAxis} axis
 */
function compressedStretches(axis) {
  return axis.compressed.map(({ startMs, endMs }) => {
    const x = axis.percent(startMs);
    const width = axis.percent(endMs) - x;
    const duration = formatDuration((endMs - startMs) / 1000);
    const area = { x: `${x}%`, y: TITLE_HEIGHT, width: `${width}%`, height: PLOT_HEIGHT };
    const middle = { x: `${x + width / 2}%`, y: TITLE_HEIGHT + PLOT_HEIGHT / 2 };
    return [
      svg("rect", { class: "compressed muted shade", ...area }, svg("title", {}, duration)),
      width >= DURATION_WIDTH_PERCENT &&
        svg("text", { class: "muted middle", ...middle }, duration),
    ];
  });
}

/**
 * Draws a line through a panel at the start of each period.
 *
 * @param {Period[]} periods
 * @param {TimeAxis} axis
 */
function periodLines(periods, axis) {
  return periods.map((period) => {
    const x = `${axis.percent(Date.parse(period.began_at))}%`;
    return svg(
      "line",
      { class: "change whisker dashed", x1: x, x2: x, y1: TITLE_HEIGHT, y2: PANEL_HEIGHT },
      svg("title", {}, `${formatTime(period.began_at)} · ${strategyLabel(period)}`),
    );
  });
}

/**
 * Writes each period's number below its middle, if there is room. The current one always has it.
 *
 * @param {Period[]} periods
 * @param {TimeAxis} axis
 * @param {number} y
 */
function periodNumbers(periods, axis, y) {
  return periods.map(({ began_at, ended_at }, index) => {
    const start = axis.percent(Date.parse(began_at));
    const end = ended_at ? axis.percent(Date.parse(ended_at)) : 100;
    const x = Math.min((start + end) / 2, 100 - NUMBER_WIDTH_PERCENT / 2);
    return (
      (!ended_at || end - start >= NUMBER_WIDTH_PERCENT) &&
      svg("text", { class: "strong middle", x: `${x}%`, y }, String(index + 1))
    );
  });
}

/** @param {Period[]} periods */
function periodLegend(periods) {
  const entries = periods.map((period, index) =>
    h(
      "li",
      {},
      h("strong", {}, t("period-number", { number: index + 1 })),
      ` ${strategyLabel(period)}`,
    ),
  );
  return h("ul", { class: "legend" }, entries);
}

/** @param {number} seconds */
function formatDuration(seconds) {
  if (seconds < 120) {
    return t("seconds", { count: seconds });
  }
  if (seconds < 7200) {
    return t("minutes", { count: Math.round(seconds / 6) / 10 });
  }
  return t("hours", { count: Math.round(seconds / 360) / 10 });
}
