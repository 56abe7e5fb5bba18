// Draws a sale's orders and refusals over time, with the classes of the report's charts.
//
// Refusals can outnumber orders a thousand times, so each series has a panel with its own scale.
// Horizontal positions are percentages, so the labels keep their size at any width.

import { svg } from "./dom.js";
import { formatNumber, formatTime, t } from "./text.js";
import { emptyState } from "./widgets.js";

const TITLE_HEIGHT = 24;
const PLOT_HEIGHT = 64;
const PANEL_HEIGHT = TITLE_HEIGHT + PLOT_HEIGHT + 6;
const AXIS_HEIGHT = 16;
/** A shorter sale leaves the rest of the axis empty, so that its bars stay narrow. */
const STEPS_MIN = 10;
/** These keep a short burst in a long sale, and a small count beside a large one, visible. */
const BAR_WIDTH_MIN_PERCENT = 0.5;
const BAR_HEIGHT_MIN = 1.5;

/** @typedef {{ startMs: number, stepS: number, steps: number }} TimeAxis */

/** @param {SaleResults} results */
export function timelineChart({ record, speed: { timeline, step_s } }) {
  if (timeline.length === 0) {
    return emptyState(record === "none" ? t("orders-empty") : t("timeline-empty"), "");
  }
  const startMs = Date.parse(timeline[0].at);
  const lastMs = Date.parse(timeline[timeline.length - 1].at);
  const steps = Math.max(STEPS_MIN, (lastMs - startMs) / 1000 / step_s + 1);
  const axis = { startMs, stepS: step_s, steps };

  /** @type {("orders" | "refusals")[]} */
  const series = record === "none" ? ["orders"] : ["orders", "refusals"];
  const height = series.length * PANEL_HEIGHT + AXIS_HEIGHT;
  const end = `+${formatDuration(steps * step_s)}`;
  return svg(
    "svg",
    { class: "chart timeline", role: "img", "aria-label": t("timeline"), width: "100%", height },
    series.map((name, index) =>
      svg("g", { transform: `translate(0 ${index * PANEL_HEIGHT})` }, panel(name, timeline, axis)),
    ),
    svg("text", { class: "muted", y: height - 4 }, formatTime(timeline[0].at)),
    svg("text", { class: "muted end", x: "100%", y: height - 4 }, end),
  );
}

/**
 * @param {"orders" | "refusals"} name
 * @param {TimelinePoint[]} timeline
 * @param {TimeAxis} axis
 */
function panel(name, timeline, { startMs, stepS, steps }) {
  const points = timeline
    .map((point) => ({ at: point.at, count: point[name] ?? 0 }))
    .filter(({ count }) => count > 0);
  const peak = Math.max(0, ...points.map(({ count }) => count));
  const baseline = TITLE_HEIGHT + PLOT_HEIGHT;
  const width = Math.max(BAR_WIDTH_MIN_PERCENT, 90 / steps);

  const bars = points.map(({ at, count }) => {
    const step = (Date.parse(at) - startMs) / 1000 / stepS;
    const x = Math.min((100 * step) / steps, 100 - width);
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
