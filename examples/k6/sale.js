// A whole flash sale for k6: view the sale, buy, retry, wait for the booking, then pay or cancel.
//
//   k6 run -e TARGET=http://HOST:8080 -e STOCK=1000 -e RATE=500 -e SECONDS=10 examples/k6/sale.js
//
// It needs k6 1.0, and creates real orders and payments. It fails if a purchase stays undecided for 30 s, or
// if k6 could not send every buyer. Afterwards, it prints the command that checks the sale.
//
//   TARGET                    the base URLs, separated by commas
//   RATE, SECONDS             the buyers per second (500), and for how long they arrive (10)
//   VUS                       the virtual users to start with (200); k6 adds up to ten times as many
//   STRATEGY, SKU, STOCK      the activity (db-conditional-update, tea, 1000)
//   TERMS                     its other settings as JSON, such as {"booking":"async"}
//   ACTIVITY                  the id of an existing activity, when several machines share the load
//   PAY_SHARE, CANCEL_SHARE   the shares of winners who pay (0.8) and who cancel (0.1)
//   FLASHLOCK_OPERATOR_TOKEN, and optionally FLASHLOCK_CALLER_TOKEN and FLASHLOCK_PAYMENT_TOKEN

/* global __ENV */
import { check, fail, sleep } from "k6";
import execution from "k6/execution";
import http from "k6/http";
import { Counter, Trend } from "k6/metrics";

if (!__ENV.TARGET) {
  throw new Error("set TARGET to the base URLs of the services, separated by commas");
}
const TARGETS = __ENV.TARGET.split(",").map((url) => url.trim().replace(/\/+$/, ""));
const SKU = __ENV.SKU || "tea";
const STOCK = setting("STOCK", 1000);
const RATE = setting("RATE", 500);
const SECONDS = setting("SECONDS", 10);
const PAY_SHARE = setting("PAY_SHARE", 0.8);
const CANCEL_SHARE = setting("CANCEL_SHARE", 0.1);
const VUS = setting("VUS", 200);

/** A request is retried for this long. */
const PATIENCE_MS = 30_000;
// The service responds to a purchase within 10 s. For a shorter timeout, lower its --queue-wait-ms.
const TIMEOUT = "12s";
const POLL_INTERVAL_S = 0.2;

export const options = {
  scenarios: {
    sale: {
      executor: "constant-arrival-rate",
      rate: RATE,
      duration: `${SECONDS}s`,
      preAllocatedVUs: VUS,
      maxVUs: VUS * 10,
      gracefulStop: "2m",
    },
  },
  thresholds: {
    checks: ["rate == 1"],
    // A dropped iteration is a buyer whom this machine could not send.
    dropped_iterations: ["count == 0"],
  },
  summaryTrendStats: ["med", "p(99)", "max"],
};

// A sold-out response is an answer, not a failure.
http.setResponseCallback(http.expectedStatuses({ min: 200, max: 299 }, 409));

const winnerLatency = new Trend("winner_latency", true);
const loserLatency = new Trend("loser_latency", true);
const booked = new Counter("orders_booked");
const paid = new Counter("orders_paid");
const cancelled = new Counter("orders_cancelled");

/**
 * @param {string} name
 * @param {number} fallback
 * @returns {number}
 */
function setting(name, fallback) {
  const value = __ENV[name] ? Number(__ENV[name]) : fallback;
  if (!(value >= 0)) {
    throw new Error(`${name} must be a number, and not negative`);
  }
  return value;
}

/**
 * Sends a request, and repeats it with the same body and key while its outcome is undecided.
 *
 * @param {{name: string, path: string, body?: object, key?: string, token?: string}} request
 * @returns {{status: number, body: Record<string, string>}}
 */
function send({ name, path, body, key, token }) {
  const headers = { "Content-Type": "application/json" };
  const bearer = token || __ENV.FLASHLOCK_OPERATOR_TOKEN;
  if (bearer) {
    headers.Authorization = `Bearer ${bearer}`;
  }
  if (key) {
    headers["Idempotency-Key"] = key;
  }

  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const url = TARGETS[Math.floor(Math.random() * TARGETS.length)] + path;
    const payload = body ? JSON.stringify(body) : null;
    const response = http.request(body ? "POST" : "GET", url, payload, { headers, tags: { name }, timeout: TIMEOUT });

    const { status } = response;
    const isUndecided = status === 0 || status === 408 || status === 429 || status >= 500;
    if (!isUndecided || Date.now() > deadline) {
      const isJson = (response.headers["Content-Type"] || "").includes("json");
      return { status, body: isJson ? response.json() : {} };
    }
    sleep((Number(response.headers["Retry-After"]) || 1) * (1 + Math.random()));
  }
}

/** @returns {{activity: string}} */
export function setup() {
  if (__ENV.ACTIVITY) {
    return { activity: __ENV.ACTIVITY };
  }
  const body = {
    id: crypto.randomUUID(),
    strategy: __ENV.STRATEGY || "db-conditional-update",
    skus: [{ sku: SKU, stock: STOCK }],
    ...JSON.parse(__ENV.TERMS || "{}"),
  };
  const created = send({ name: "create", path: "/v1/activities", body });
  if (created.status !== 201) {
    fail(`could not create the activity: ${created.status} ${created.body.detail || ""}`);
  }
  return { activity: body.id };
}

/**
 * Buys one unit, and returns the order once it is in the database, or else the problem.
 *
 * @param {string} activity
 * @param {string} user
 * @returns {Record<string, string>}
 */
function buy(activity, user) {
  const token = __ENV.FLASHLOCK_CALLER_TOKEN;
  const purchase = {
    name: "buy",
    path: `/v1/activities/${activity}/orders`,
    body: { user_id: user, lines: [{ sku: SKU, quantity: 1 }] },
    key: "1",
    token,
  };

  const deadline = Date.now() + PATIENCE_MS;
  let { body } = send(purchase);
  while (body.status === "ACCEPTED" && Date.now() < deadline) {
    sleep(POLL_INTERVAL_S);
    const read = send({ name: "poll", path: `/v1/orders/${body.id}?user_id=${user}`, token });
    // Redis may have lost the accepted order, and the same key then creates it again.
    body = read.status === 404 ? send(purchase).body : read.body;
  }
  return body;
}

/**
 * Pays for an order, cancels it, or leaves it to expire.
 *
 * @param {string} order
 * @param {string} user
 */
function checkOut(order, user) {
  const choice = Math.random();
  if (choice < PAY_SHARE) {
    const payment = send({
      name: "pay",
      path: `/v1/orders/${order}/payments`,
      body: { user_id: user, provider: "k6", provider_txn: order },
      token: __ENV.FLASHLOCK_PAYMENT_TOKEN,
    });
    check(payment, { "the payment is recorded": ({ body }) => Boolean(body.outcome) });
    paid.add(Number(payment.body.outcome === "APPLIED"));
  } else if (choice < PAY_SHARE + CANCEL_SHARE) {
    const cancellation = send({
      name: "cancel",
      path: `/v1/orders/${order}/cancel`,
      body: { user_id: user },
      token: __ENV.FLASHLOCK_CALLER_TOKEN,
    });
    const isClosed = check(cancellation, { "the order is closed": ({ status }) => status === 200 });
    cancelled.add(Number(isClosed));
  }
}

/** @param {{activity: string}} sale */
export default function visit({ activity }) {
  // Random ids stay distinct when several machines share the load.
  const user = `k6-${crypto.randomUUID()}`;
  send({ name: "view", path: `/v1/activities/${activity}`, token: __ENV.FLASHLOCK_CALLER_TOKEN });

  const arrived = Date.now();
  const outcome = buy(activity, user);
  const hasWon = outcome.status === "PENDING_PAYMENT";
  const hasLost = outcome.type === "/problems/sold-out" || outcome.status === "REJECTED";
  if (outcome.type === "/problems/unauthorized" || outcome.type === "/problems/not-found") {
    execution.test.abort(outcome.detail);
  }
  check(outcome, { "the purchase is decided": () => hasWon || hasLost });

  (hasWon ? winnerLatency : loserLatency).add(Date.now() - arrived);
  if (hasWon) {
    booked.add(1);
    checkOut(outcome.id, user);
  }
}

/** @param {{activity: string}} sale */
export function teardown({ activity }) {
  if (!__ENV.ACTIVITY) {
    send({ name: "close", path: `/v1/activities/${activity}/close`, body: {} });
  }
  console.log(`Audit the sale: flashlock check --target ${TARGETS[0]} --activity ${activity}`);
}
