// Uses the console and the API documentation of `flashlock serve` as an operator would.

import assert from "node:assert/strict";
import { test } from "node:test";

import { audit, confirm, enter, follow, press, see, visit } from "./browser.mjs";
import { serve } from "./process.mjs";

test("an operator creates a sale, buys and refunds", async (t) => {
  const service = await serve(t);
  await visit(service.url, {}, async (page) => {
    await see(page, "No activities yet");
    await audit(page, "empty");
    await follow(page, "New activity");
    await enter(page, { SKU: "green tea", Units: "5" });
    await press(page, "Add SKU");
    await enter(page, { SKU: "cup", Units: "20" });

    assert.equal(await page.getByRole("radio", { name: /^(redis|no-lock)/ }).count(), 0);
    assert.equal(await page.getByLabel("Guard").count(), 0);
    await page.getByRole("radio", { name: "db-unique-insert" }).check();
    const guards = await page.getByLabel("Guard").locator("option").allTextContents();
    assert.deepEqual(guards, ["flashlock's fencing", "Lease check"]);
    assert.equal(await page.getByLabel("Redis").count(), 0);
    await enter(page, { "Lease (ms)": "7000" });
    await press(page, "Create activity");

    await confirm(page, "Place order", { "User ID": "ann", Units: "2" });
    await see(page, "3 of 5");
    await audit(page, "activity");
    await confirm(page, "Record payment", { Provider: "bank", "Transaction ID": "txn-1" });
    await confirm(page, "Refund");
    await see(page, "5 of 5");
    await press(page, "Ledger");
    await see(page.getByRole("row", { name: "Release" }), "+2");
    await audit(page, "ledger");

    await follow(page, "Refunds");
    await see(page, "txn-1");
    await audit(page, "refunds");
    await confirm(page, "Mark as refunded");
    await see(page, "No refunds are due");
  });

  const [order] = (await service.call("v1/orders?user_id=ann")).items;
  assert.equal(order.reason, "refund");
  assert.equal((await service.call(`v1/activities/${order.activity_id}`)).lock.ttl_ms, 7000);
});

test("an operator pauses, restocks, reconciles and closes a sale", async (t) => {
  const service = await serve(t, ["--without-tokens", "--without-jobs"]);
  const id = await service.createSale("tea");
  await visit(
    `${service.url}#/activity/${id}`,
    { expectedErrors: /status of 400/ },
    async (page) => {
      const heading = page.getByRole("heading", { level: 1 });
      // The second key press works only if the live updates have kept the focus.
      await page.getByRole("button", { name: "Pause" }).press("Enter");
      await see(heading, "Paused");
      await page.keyboard.press("Enter");
      await see(heading, "Open");

      await confirm(page, "Change stock", { Units: "5" });
      await see(page, "15 of 15");
      await press(page, "Change stock");
      await page.getByLabel("Change", { exact: true }).selectOption("remove");
      await enter(page, { Units: "99" });
      await page.keyboard.press("Enter");
      await see(page.getByRole("dialog"), "Invalid request");
      await audit(page, "dialog");
      await enter(page, { Units: "3" });
      await page.keyboard.press("Enter");
      await see(page, "12 of 12");

      service.executeSql("UPDATE activity_sku SET available = 8");
      await press(page, "Reconciliation");
      await see(page, "Off by 4");
      await confirm(page, "Reconcile now");
      await see(page, "Balanced");
      await audit(page, "reconciliation");

      await press(page, "Close sale");
      await page.keyboard.press("Escape");
      assert.equal((await service.call(`v1/activities/${id}`)).state, "OPEN");
      await confirm(page, "Close sale");
      await see(heading, "Closed");
    },
  );
});

test("only the operator token signs in, and it stays out of URLs", async (t) => {
  const tokens = ["--operator-token", "operator-secret", "--caller-token", "caller-secret"];
  const service = await serve(t, tokens);
  await visit(service.url, { expectedErrors: /status of 40[13]/ }, async (page) => {
    const urls = [];
    page.on("request", (request) => urls.push(request.url(), page.url()));
    async function signIn(token, expected) {
      await enter(page, { "Operator token": token });
      await page.keyboard.press("Enter");
      await see(page, expected);
    }

    await signIn("wrong-secret", "did not accept this token");
    await audit(page, "sign-in");
    await signIn("caller-secret", "it is not the operator's");
    await signIn("operator-secret", "No activities yet");

    await follow(page, "API");
    await enter(page, { Filter: "create an" });
    await page.getByText("Create an activity").click();
    await press(page, "Send request");
    await see(page, "Response 201");
    await audit(page, "docs");
    assert.doesNotMatch(await page.content(), /secret/);

    await follow(page, "Activities");
    await see(page, "sku-1");
    await press(page, "Sign out");
    await page.reload();
    await see(page, "requires its operator token");
    assert.doesNotMatch(urls.join(), /secret/);
  });
});

test("the console reports an outage, and recovers after a restart", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  await visit(service.url, { expectedErrors: /net::ERR_/ }, async (page) => {
    await see(page, "10 of 10");
    await service.stop();
    await see(page, "Disconnected");
    await see(page, "10 of 10");
    await audit(page, "disconnected");

    await service.launch();
    await service.buy(id, "ann", "tea");
    await see(page, "9 of 10");
    assert.equal(await page.getByText(/Disconnected|unreachable/).count(), 0);
  });
});

test("markup in a SKU and a user id stays text", async (t) => {
  const sku = '<img src="x" class="markup">绿茶';
  const user = '"><b class="markup">ann</b>?a=1&b#{$user}';
  const service = await serve(t);
  await service.buy(await service.createSale(sku), user, sku);
  service.executeSql("UPDATE outbox SET next_at = NULL, last_error = 'HTTP 400'");

  await visit(service.url, {}, async (page) => {
    async function seeAsText(scope, text) {
      await see(scope, text);
      assert.equal(await page.locator(".markup").count(), 0);
    }

    await seeAsText(page, sku);
    await follow(page, sku);
    await press(page, "Orders");
    await seeAsText(page, user);
    await press(page, "Ledger");
    await seeAsText(page.getByRole("row", { name: "Deduction" }), sku);

    await follow(page, "Dead letters");
    await page.getByText("order.created", { exact: true }).click();
    await seeAsText(page, JSON.stringify(user));
    await audit(page, "dead-letters");
    await confirm(page, "Replay");
    await see(page, "No dead letters");

    await follow(page, "Orders");
    await enter(page, { "User ID": user });
    await press(page, "Search");
    await page.reload();
    await seeAsText(page, `${sku} × 1`);
    await audit(page, "orders");
    await press(page, "Cancel order");
    await seeAsText(page.getByRole("dialog"), user);
    await press(page.getByRole("dialog"), "Cancel order");
    await see(page.getByRole("table"), "Cancelled");

    const shortId = await page.locator("a[href^='#/orders/']").innerText();
    await enter(page, { "Order ID": "00000000" });
    await press(page, "Find order");
    await see(page, "No orders");
    await enter(page, { "Order ID": shortId });
    await press(page, "Find order");
    await page.reload();
    await seeAsText(page.getByRole("table"), user);
  });
});

test("an operator discards one dead letter and replays the others together", async (t) => {
  const service = await serve(t, ["--without-tokens", "--without-jobs"]);
  const id = await service.createSale("tea", { skus: [{ sku: "tea", stock: 30 }] });
  for (let n = 0; n < 30; n++) {
    await service.buy(id, `u${n}`, "tea");
  }

  for (const [locale, count, words] of [
    ["en", 29, ["Dead letters", "Discard", "Replay all", "Events queued: 29", "No dead letters"]],
    ["zh", 28, ["死信", "丢弃", "全部重新投递", "已将 28 个事件加入队列", "没有死信"]],
  ]) {
    const [title, discard, replayAll, replayed, empty] = words;
    service.executeSql("UPDATE outbox SET next_at = NULL, last_error = 'HTTP 400'");
    await visit(service.url, { locale }, async (page) => {
      await follow(page, title);
      await see(page, "HTTP 400");
      await audit(page, `dead-letters-${locale}`);
      await confirm(page, discard);
      assert.equal((await service.call("v1/outbox/dead")).items.length, count);

      await confirm(page, replayAll);
      await see(page, replayed);
      await see(page, empty);
    });
    assert.deepEqual((await service.call("v1/outbox/dead")).items, []);
  }
});

test("long lists have pages, and an unreadable activity raises an alarm", async (t) => {
  const service = await serve(t);
  const broken = await service.createSale("broken");
  const oldest = await service.createSale("oldest", { skus: [{ sku: "oldest", stock: 99 }] });
  for (let n = 0; n < 25; n++) {
    await service.createSale(`sku-${n}`);
    await service.buy(oldest, `user-${n}`, "oldest");
  }
  service.executeSql(`UPDATE activity SET terms = '' WHERE id = '${broken}'`);

  await visit(service.url, {}, async (page) => {
    await follow(page, "Next page");
    await see(page, `Alarm ${broken.slice(-8)}`);
    await follow(page, "oldest");
    await press(page, "Ledger");
    await press(page, "Next page");
    await page.getByText("Initial stock").waitFor({ state: "detached" });
    assert.equal(await page.getByRole("row", { name: "Deduction" }).count(), 1);
    await press(page, "Previous page");
    await see(page, "Initial stock");
  });
});

test("the list filters by phase, and marks the activities of a comparison", async (t) => {
  const service = await serve(t);
  await service.createSale("real");
  await service.createSale("later", { opens_at: new Date(Date.now() + 3_600_000).toISOString() });
  await service.createSale("tea0", { id: "ffffffff-0000-4000-8000-f1a5410c0000" });

  await visit(service.url, {}, async (page) => {
    await see(page.getByRole("row", { name: "tea0" }), "Comparison");
    assert.equal(await page.getByText("Comparison").count(), 1);
    await follow(page, "Scheduled");
    await page.getByRole("row", { name: "tea0" }).waitFor({ state: "detached" });
    await see(page, "later");
    await audit(page, "phase");
    await follow(page, "Paused");
    await see(page, "No activity matches");
  });
});

test("a page polls only the shared overview, and a hidden tab polls nothing", async (t) => {
  const service = await serve(t);
  await visit(service.url, {}, async (page) => {
    await page.clock.install();
    await page.reload();
    await see(page, "No activities yet");
    await page.getByRole("option", { name: "redis-lua" }).waitFor({ state: "attached" });
    const poll = await page.waitForRequest("**/v1/**");
    assert.equal(poll.url(), `${service.url}v1/overview`);
    assert.equal(await poll.headerValue("Cache-Control"), null);
    await (await poll.response()).finished();

    // A headless browser never hides its tabs.
    await page.evaluate(() => {
      Object.defineProperty(document, "hidden", { value: true });
      window.fetch = (url) => console.error(`A hidden tab requested ${url}.`);
    });
    await page.clock.runFor(10_000);
  });
});

test("serve has a strict Content-Security-Policy, and none of the demo's routes", async (t) => {
  const service = await serve(t);
  for (const route of ["", "docs"]) {
    const policy = (await service.send(route)).headers.get("Content-Security-Policy");
    assert.match(policy, /default-src 'none'; script-src 'self'; style-src 'self';/);
  }
  for (const route of ["demo/menu", "demo/runs", "console/race.js"]) {
    assert.equal((await service.send(route)).status, 404);
  }
});
