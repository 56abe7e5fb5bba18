// The client of the REST API. Paths are relative, so a proxy may serve everything under a prefix.

import { storedToken } from "./session.js";
import { t, translated } from "./text.js";

/** This exceeds the service's own deadlines, so that its response arrives first. */
const TIMEOUT_MS = 15_000;
/** A reconciliation sums all orders of its activity. */
const RECONCILIATION_TIMEOUT_MS = 300_000;
const PAGE_SIZE_MAX = "1000";

/** A failed request. */
export class Problem extends Error {
  /**
   * @param {string} type The problem type without `/problems/`, or `disconnected`.
   * @param {string} title
   * @param {string} detail
   * @param {string} [pointer] The JSON Pointer to the invalid field of the request.
   */
  constructor(type, title, detail, pointer) {
    super(detail);
    this.type = type;
    this.pointer = pointer;
    this.title = translated(`api-problem-${type}`, title);
  }
}

/**
 * @param {unknown} error
 * @param {string[]} types
 */
export function isProblem(error, ...types) {
  return error instanceof Problem && types.includes(error.type);
}

/**
 * Sends a request and reads the response, whatever its status.
 *
 * @param {string} path
 * @param {{ method: string, headers?: Record<string, string>, body?: string }} options
 */
export async function exchange(path, options, token = storedToken()) {
  const headers = new Headers(options.headers);
  if (token) {
    headers.set("Authorization", `Bearer ${token}`);
  }
  if (options.body) {
    headers.set("Content-Type", "application/json");
  }

  try {
    const limitMs = path.endsWith("/reconciliation") ? RECONCILIATION_TIMEOUT_MS : TIMEOUT_MS;
    const signal = AbortSignal.timeout(limitMs);
    const response = await fetch(path, { ...options, headers, signal });
    return { response, text: await response.text() };
  } catch {
    throw disconnected(options.method);
  }
}

/**
 * Returns the JSON body of a successful response, and otherwise throws a `Problem`.
 *
 * @template Result
 * @param {string} method
 * @param {string} path
 * @param {{ body?: object, headers?: Record<string, string> }} options
 * @returns {Promise<Result>}
 */
export async function request(method, path, { body, headers } = {}) {
  const { response, text } = await exchange(path, { method, headers, body: JSON.stringify(body) });
  if (response.ok) {
    return JSON.parse(text || "null");
  }
  // Any other error page comes from a proxy that cannot reach the service.
  if (!response.headers.get("Content-Type")?.startsWith("application/problem+json")) {
    throw disconnected(method);
  }
  const { type, title, detail, pointer } = JSON.parse(text);
  throw new Problem(type.replace("/problems/", ""), title, detail, pointer);
}

/** @param {string} method */
function disconnected(method) {
  const detail = method === "GET" ? t("disconnected-read") : t("disconnected-write");
  return new Problem("disconnected", t("disconnected-title"), detail);
}

/**
 * Appends the parameters that have a value to a path.
 *
 * @param {string} path
 * @param {Record<string, string | null | undefined>} parameters
 */
export function withQuery(path, parameters) {
  const given = Object.entries(parameters).flatMap(([name, value]) =>
    value ? [[name, value]] : [],
  );
  return given.length > 0 ? `${path}?${new URLSearchParams(given)}` : path;
}

/**
 * Reads the pages of a list until an item matches, and returns that item.
 *
 * @template Item
 * @param {string} path
 * @param {Record<string, string>} query
 * @param {(item: Item) => boolean} matches
 */
export async function findInList(path, query, matches) {
  /** @type {string | undefined} */
  let cursor;
  do {
    /** @type {{ items: Item[], next?: string }} */
    const page = await request("GET", withQuery(path, { ...query, limit: PAGE_SIZE_MAX, cursor }));
    const item = page.items.find(matches);
    if (item) {
      return item;
    }
    cursor = page.next;
  } while (cursor);
  return undefined;
}

/**
 * Calls `step` until `signal` aborts. Calls never overlap, and a hidden tab makes none.
 *
 * @param {() => Promise<void>} step
 * @param {number} intervalMs
 * @param {AbortSignal} signal
 */
export async function poll(step, intervalMs, signal) {
  while (!signal.aborted) {
    if (!document.hidden) {
      await step();
    }
    await new Promise((resolve) => setTimeout(resolve, intervalMs));
  }
}

/** Returns a version 7 UUID, which sorts by time like the ids that the service generates. */
export function newId() {
  const time = Date.now().toString(16).padStart(12, "0");
  const bytes = crypto.getRandomValues(new Uint8Array(9));
  const random = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return (time + random).replace(/(.{8})(.{4})(.{3})(.{3})/, "$1-$2-7$3-8$4-");
}
