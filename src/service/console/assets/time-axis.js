// Places the steps of a timeline on a horizontal axis.
//
// A rush of seconds can have stragglers for hours. The axis then compresses the quiet stretches, so
// that the busy steps keep most of the width.

/** A shorter sale leaves the rest of the axis empty, so that its bars stay narrow. */
const STEPS_MIN = 10;
/** A step is busy if it reaches this fraction of the peak. */
const BUSY_FRACTION = 0.1;
/** The axis stays linear if it is this short, or if this fraction of its steps is busy. */
const LINEAR_STEPS_MAX = 30;
const LINEAR_BUSY_FRACTION = 1 / 3;
/** A shorter quiet stretch is a part of the rush around it. */
const QUIET_STEPS_MIN = 5;
/** The width of all compressed stretches together, relative to the rest of the axis. */
const COMPRESSED_WIDTH_RATIO = 0.4;

/** @typedef {{ start: number, steps: number }} Stretch In steps from the start of the axis. */

export class TimeAxis {
  #startMs;
  #stepMs;
  #steps;
  #compressed;
  /** The width of each compressed stretch, where that of a normal step is 1. */
  #compressedWidth;

  /**
   * @param {TimelinePoint[]} timeline Must not be empty.
   * @param {number} stepS
   * @param {number} includedMs A time to which the axis must extend.
   */
  constructor(timeline, stepS, includedMs) {
    this.#startMs = Date.parse(timeline[0].at);
    this.#stepMs = stepS * 1000;
    const lastMs = Math.max(includedMs, Date.parse(timeline[timeline.length - 1].at));
    this.#steps = Math.max(STEPS_MIN, Math.floor(this.#stepOf(lastMs)) + 1);

    const busy = busyPoints(timeline).map(({ at }) => this.#stepOf(Date.parse(at)));
    const isLinear =
      this.#steps <= LINEAR_STEPS_MAX || busy.length >= LINEAR_BUSY_FRACTION * this.#steps;
    const quiet = isLinear ? [] : quietStretches(busy, this.#steps);
    const kept = this.#steps - quiet.reduce((sum, { steps }) => sum + steps, 0);
    const quietWidth = Math.max(COMPRESSED_WIDTH_RATIO * kept, STEPS_MIN - kept);
    this.#compressedWidth = quietWidth / Math.max(quiet.length, 1);
    this.#compressed = quiet.filter(({ steps }) => steps > this.#compressedWidth);
  }

  get durationS() {
    return (this.#steps * this.#stepMs) / 1000;
  }

  /** Returns the times at which each compressed stretch starts and ends. */
  get compressed() {
    return this.#compressed.map(({ start, steps }) => ({
      startMs: this.#startMs + start * this.#stepMs,
      endMs: this.#startMs + (start + steps) * this.#stepMs,
    }));
  }

  /**
   * Returns the position of a time, from 0 to 100. An earlier time than the first step is at 0.
   *
   * @param {number} timeMs
   */
  percent(timeMs) {
    return (
      (100 * this.#widthUpTo(Math.max(0, this.#stepOf(timeMs)))) / this.#widthUpTo(this.#steps)
    );
  }

  /** @param {number} timeMs */
  #stepOf(timeMs) {
    return (timeMs - this.#startMs) / this.#stepMs;
  }

  /** @param {number} step */
  #widthUpTo(step) {
    let width = step;
    for (const { start, steps } of this.#compressed) {
      const passed = Math.min(Math.max(step - start, 0), steps);
      width -= passed * (1 - this.#compressedWidth / steps);
    }
    return width;
  }
}

/**
 * Orders have a threshold of their own, because refusals can outnumber them a thousand times.
 *
 * @param {TimelinePoint[]} timeline
 */
function busyPoints(timeline) {
  /** @param {TimelinePoint} point */
  const purchases = ({ orders, refusals = 0 }) => orders + refusals;
  const ordersMin = busyThreshold(timeline.map(({ orders }) => orders));
  const purchasesMin = busyThreshold(timeline.map(purchases));
  return timeline.filter((point) => point.orders >= ordersMin || purchases(point) >= purchasesMin);
}

/**
 * A single purchase is no rush, unless no step has more.
 *
 * @param {number[]} counts
 */
function busyThreshold(counts) {
  const peak = Math.max(...counts);
  return peak > 1 ? Math.max(2, BUSY_FRACTION * peak) : 1;
}

/**
 * @param {number[]} busy The busy steps, in ascending order.
 * @param {number} steps The length of the axis.
 * @returns {Stretch[]}
 */
function quietStretches(busy, steps) {
  const starts = [0, ...busy.map((step) => step + 1)];
  const ends = [...busy, steps];
  return starts
    .map((start, index) => ({ start, steps: ends[index] - start }))
    .filter((stretch) => stretch.steps >= QUIET_STEPS_MIN);
}
