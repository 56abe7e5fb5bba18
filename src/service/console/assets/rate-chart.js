// A live chart of the order rate, drawn with the classes of the report's charts.

import { svg } from "./dom.js";
import { formatNumber, t } from "./text.js";

const WINDOW_S = 60;
/** A longer gap between samples, as in a hidden tab, interrupts the line. */
const GAP_MAX_S = 5;
const HEIGHT = 160;
const PLOT_TOP = 20;
const PLOT_HEIGHT = 116;

export class RateChart {
  /** @type {{ atS: number, rate: number }[]} */
  #samples = [];

  /**
   * @param {string} time
   * @param {number} rate
   */
  add(time, rate) {
    const atS = Date.parse(time) / 1000;
    this.#samples = this.#samples.filter((sample) => atS - sample.atS <= WINDOW_S);
    this.#samples.push({ atS, rate });
  }

  /** Horizontal positions are percentages, so the labels keep their size at any width. */
  draw() {
    const peak = Math.max(2, ...this.#samples.map(({ rate }) => rate));
    const step = 10 ** Math.floor(Math.log10(peak));
    const top = Math.ceil(peak / step) * step;
    const nowS = this.#samples.at(-1)?.atS ?? 0;
    const x = (/** @type {number} */ atS) => `${100 * (1 - (nowS - atS) / WINDOW_S)}%`;
    const y = (/** @type {number} */ rate) => PLOT_TOP + PLOT_HEIGHT * (1 - rate / top);

    const grid = [0, top / 2, top].map((rate) => [
      svg("line", { class: "grid", x2: "100%", y1: y(rate), y2: y(rate) }),
      svg("text", { class: "muted", y: y(rate) - 5 }, formatNumber(rate)),
    ]);
    const segments = this.#samples.slice(1).map((to, index) => {
      const from = this.#samples[index];
      const ends = { x1: x(from.atS), y1: y(from.rate), x2: x(to.atS), y2: y(to.rate) };
      return to.atS - from.atS <= GAP_MAX_S && svg("line", { class: "line series-0", ...ends });
    });
    return svg(
      "svg",
      { class: "chart", role: "img", "aria-label": t("rate-chart"), width: "100%", height: HEIGHT },
      grid,
      svg("text", { class: "muted", y: HEIGHT - 5 }, t("minute-ago")),
      svg("text", { class: "muted end", x: "100%", y: HEIGHT - 5 }, t("now")),
      segments,
    );
  }
}
