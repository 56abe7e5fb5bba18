// Chooses a strategy, changes it while the sale runs, and reads the periods of the results.

import assert from "node:assert/strict";
import { test } from "node:test";

import { audit, confirm, enter, follow, press, pressAndLose, see, visit } from "./browser.mjs";
import { differences, row, sell } from "./metrics.mjs";
import { serve, startRedis, until } from "./process.mjs";

function choose(page, strategy) {
  return page.locator(`[name=strategy][value=${strategy}]`).check();
}

function read(service, id) {
  return service.call(`v1/activities/${id}`);
}

async function serveWithRedis(t) {
  const redis = await startRedis(t);
  const options = ["--without-tokens", "--accept-data-loss", "--redis-url", redis.url];
  return { redis, service: await serve(t, options) };
}

test("reading about another strategy resets no setting", async (t) => {
  const service = await serve(t);
  const strategies = await service.call("v1/strategies");
  const { published, missing } = strategies.find(({ name }) => name === "redis-set-nx");

  await visit(`${service.url}#/create`, {}, async (page) => {
    await enter(page, { SKU: "tea" });
    await page.getByLabel("Deduct stock").selectOption("on-payment");
    await choose(page, "db-unique-insert");
    await see(page, "Deduct stock: On payment");
    await enter(page, { "Lease (ms)": "7000" });
    await page.getByLabel("Guard").selectOption("lease");
    await page.getByLabel("Watchdog").uncheck();

    await choose(page, "db-version");
    await see(page, /On payment\s*Guard: Lease check\s*Lease \(ms\): 7,000\s*Watchdog: No$/);
    await choose(page, "db-unique-insert");
    assert.equal(await page.getByLabel("Lease (ms)").inputValue(), "7000");
    assert.equal(await page.getByLabel("Guard").inputValue(), "lease");
    assert.equal(await page.getByLabel("Watchdog").isChecked(), false);

    await page.getByText("Unavailable strategies").click();
    const unavailable = page.locator(".unavailable > details", { hasText: missing });
    await see(unavailable, `${published.batched.orders_per_s.toLocaleString("en")} orders/s`);
    await unavailable.locator("summary").click();
    await see(unavailable, "Outage if a process is killed");
    await audit(page, "unavailable");

    await choose(page, "db-conditional-update");
    await press(page, "Create activity");
    await see(page, "100 of 100");
  });

  const [activity] = (await service.call("v1/activities")).items;
  assert.deepEqual([activity.deduct, activity.lock], ["on-payment", undefined]);
});

test("a change of strategy begins a period, which the results and the comparison show", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea", { batch_max: 8 });
  const unchanged = await service.createSale("tea", { batch_max: 8 });
  await sell(service, id, 4);

  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    await follow(page, "Change strategy");
    await choose(page, "db-unique-insert");
    await enter(page, { "Lease (ms)": "7000" });
    await audit(page, "change-strategy");
    await press(page, "Change strategy");
    await see(page, "The sale now uses db-unique-insert + fence");

    await service.buy(id, "ann", "tea");
    await until(async () => (await row(page, "Booked (201)")).join() === "4,1");
    assert.deepEqual(await row(page, "Orders"), ["4", "1"]);
    const { Strategy, "Lease (ms)": lease } = await differences(page);
    assert.deepEqual(Strategy, ["db-conditional-update", "db-unique-insert + fence"]);
    assert.deepEqual(lease, ["–", "7,000"]);
    assert.deepEqual(await row(page, "Batch size"), ["8", "8"]);
    assert.equal(await page.locator(".timeline g").first().locator(".change").count(), 1);
    await see(page.locator(".legend"), "Period 2 db-unique-insert + fence");
    await audit(page, "periods");
  });

  await visit(
    `${service.url}#/compare?sales=${id},${unchanged}`,
    { locale: "zh" },
    async (page) => {
      await see(page, "2 个时段");
      assert.deepEqual((await differences(page)).策略, [
        "db-conditional-update → db-unique-insert + fence",
        "db-conditional-update",
      ]);
      await see(page.locator(".legend"), "时段 1 db-conditional-update");
      await audit(page, "periods-compared-zh");
    },
  );
});

test("the name and the strategy of a closed sale can change", async (t) => {
  const service = await serve(t);
  const lock = { ttl_ms: 700, wait_ms: 0, watchdog: false, scope: "sku" };
  const id = await service.createSale("tea", { strategy: "db-unique-insert", lock });
  await service.call(`v1/activities/${id}/close`, {});

  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    const heading = page.getByRole("heading", { level: 1 });
    await confirm(page, "Rename", { Name: " <b>Spring</b> " });
    await see(heading, "<b>Spring</b>");
    await confirm(page, "Rename", { Name: "" });
    await see(heading, "tea");

    await follow(page, "Change strategy");
    await page.getByLabel("Watchdog").check();
    await press(page, "Change strategy");
    await see(heading, "Closed");
  });
  assert.deepEqual((await read(service, id)).lock, { ...lock, watchdog: true });
});

test("deduction on payment restricts the strategy only from the opening on", async (t) => {
  const service = await serve(t);
  const deduct = "on-payment";
  const opens_at = new Date(Date.now() + 3_600_000).toISOString();
  const open = await service.createSale("tea", { deduct });
  const scheduled = await service.createSale("cup", { deduct, opens_at });

  await visit(`${service.url}#/strategy/${open}`, {}, async (page) => {
    await page.getByText("Unavailable strategies").click();
    await see(page, "This sale deducts stock on payment");
    assert.equal(await page.getByRole("radio").count(), 1);
    await enter(page, { "Batch size": "5" });
    await press(page, "Change strategy");
    await see(page, "10 of 10");

    await page.goto(`${service.url}#/strategy/${scheduled}`);
    await choose(page, "db-version");
    await see(page, "Deduct stock: On payment");
    await press(page, "Change strategy");
    await see(page, "The sale now uses db-version");
  });
  const { deduct: kept, batch_max } = await read(service, open);
  assert.deepEqual([kept, batch_max], [deduct, 5]);
  assert.equal((await read(service, scheduled)).deduct, undefined);
});

test("a change survives a lost response, and does not silently undo a colleague's", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  await visit(`${service.url}#/strategy/${id}`, { expectedErrors: /net::ERR_/ }, async (page) => {
    const keys = [];
    page.on("request", (request) => {
      if (request.method() === "PATCH") {
        keys.push(request.headers()["idempotency-key"]);
      }
    });
    await choose(page, "db-version");
    await service.change(id, { strategy: "db-for-update" });
    await press(page, "Change strategy");
    await see(page, /Someone else has changed .* Strategy: db-for-update/);
    assert.deepEqual(keys, []);

    await pressAndLose(page, page, "Change strategy");
    await pressAndLose(page, page, "Change strategy");
    await choose(page, "db-unique-insert");
    await press(page, "Change strategy");
    await see(page, "The sale now uses db-unique-insert");
    assert.deepEqual(
      keys.map((key) => key === keys[0]),
      [true, true, false],
    );
  });
});

test("sales continue without their Redis, and a backlog is given up only by choice", async (t) => {
  const { redis, service } = await serveWithRedis(t);
  const gated = await service.createSale("pot", { strategy: "db-version", gate: "redis-lua" });
  // A new Redis grants no lock until it has run for one lease.
  const lock = { ttl_ms: 1000, wait_ms: 30_000 };
  const locked = await service.createSale("tea", { strategy: "redis-set-nx", lock });
  const queued = await service.createSale("cup", { strategy: "redis-lua", booking: "async" });
  await service.buy(locked, "ann", "tea");

  const expectedErrors = /status of 400/;
  await visit(`${service.url}#/strategy/${gated}`, { expectedErrors }, async (page) => {
    await page.getByLabel("Reserve in Redis first").uncheck();
    await press(page, "Change strategy");
    await see(page, "The sale now uses db-version");
    assert.equal((await read(service, gated)).gate, undefined);

    await redis.kill();
    await until(async () => {
      const strategies = await service.call("v1/strategies");
      return !strategies.find(({ name }) => name === "redis-set-nx").available;
    });
    await page.goto(`${service.url}#/strategy/${locked}`);
    await see(page, "The current strategy, redis-set-nx, is unavailable");
    assert.equal(await page.locator("[name=strategy]:checked").count(), 0);
    await choose(page, "db-conditional-update");
    await press(page, "Change strategy");
    await confirm(page, "Place order", { "User ID": "bob" });
    await see(page, "8 of 10");

    await page.goto(`${service.url}#/strategy/${queued}`);
    await choose(page, "db-for-update");
    assert.equal(await page.getByLabel("Give up the queued orders").count(), 0);
    await press(page, "Change strategy");
    await see(page, "Redis is unavailable, so the strategy has not changed");
    assert.equal((await read(service, queued)).strategy, "redis-lua");
    await audit(page, "discard-backlog");
    await page.getByLabel("Give up the queued orders").check();
    await press(page, "Change strategy");
    await see(page, "The sale now uses db-for-update");
  });
});

test("a change that waits for a backlog is retried with its key", async (t) => {
  const { service } = await serveWithRedis(t);
  const id = await service.createSale("tea", { strategy: "redis-lua", booking: "async" });
  await visit(
    `${service.url}#/strategy/${id}`,
    { expectedErrors: /status of 503/ },
    async (page) => {
      const keys = [];
      await page.route(`**/v1/activities/${id}`, (route) => {
        if (route.request().method() === "GET") {
          return route.fallback();
        }
        keys.push(route.request().headers()["idempotency-key"]);
        const json = {
          type: "/problems/outcome-unknown",
          title: "Outcome unknown",
          detail: "retry",
        };
        const unknown = { status: 503, contentType: "application/problem+json", json };
        return keys.length === 1 ? route.fulfill(unknown) : route.fallback();
      });

      await page.getByLabel("Booking", { exact: true }).selectOption("sync");
      await press(page, "Change strategy");
      await see(page, "may be waiting for the backlog");
      await press(page, "Change strategy");
      await see(page, "The sale now uses redis-lua");
      assert.deepEqual(keys, [keys[0], keys[0]]);
    },
  );
  assert.equal((await read(service, id)).booking, "sync");
});
