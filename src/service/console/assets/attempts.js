// Keeps a form truthful when a response is lost, or when someone else has acted first.

import { isProblem, newId, Problem } from "./api.js";
import { t } from "./text.js";

/** After these problems, a request may have taken effect. */
const UNCERTAIN = ["disconnected", "outcome-unknown", "unavailable", "busy", "internal"];

/** A request that had no effect because an earlier one had. The message says what exists. */
export class Superseded extends Problem {
  /** @param {string} existing */
  constructor(existing) {
    super("superseded", t("superseded"), existing);
  }
}

/**
 * The submissions of one form, which the user may correct between them.
 *
 * @template {object} Body
 */
export class Attempts {
  /** Identifies every attempt to the service, so that a retry cannot take effect twice. */
  id = newId();
  /** @type {Body[]} */
  #uncertain = [];

  /** Whether an earlier attempt may have taken effect. */
  get isUncertain() {
    return this.#uncertain.length > 0;
  }

  /**
   * Runs a request, and remembers its body if the outcome is unknown.
   *
   * @template Result
   * @param {Body} body
   * @param {() => Promise<Result>} send
   */
  async run(body, send) {
    try {
      return await send();
    } catch (error) {
      if (isProblem(error, ...UNCERTAIN)) {
        this.#uncertain.push(body);
      }
      throw error;
    }
  }

  /**
   * Returns the earlier bodies that differ from `body` and may have taken effect.
   *
   * @param {Body} body
   */
  otherThan(body) {
    return this.#uncertain.filter((earlier) => JSON.stringify(earlier) !== JSON.stringify(body));
  }
}

/**
 * The idempotency keys of a form that overwrites values. A retry keeps its key. A correction has a
 * new one, because its result is the same whether or not the earlier attempt took effect.
 */
export class Overwrites {
  #lastBody = "";
  #key = "";

  /** @param {object} body */
  headers(body) {
    const text = JSON.stringify(body);
    if (text !== this.#lastBody) {
      this.#lastBody = text;
      this.#key = newId();
    }
    return { "Idempotency-Key": this.#key };
  }
}
