// Chooses a strategy, reads a sale's results, and compares sales.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";

import { audit, enter, follow, press, see, visit } from "./browser.mjs";
import { differences, downloadCsv, metric, row, sell } from "./metrics.mjs";
import { Flashlock, serve, temporaryDirectory } from "./process.mjs";

/** A database from before results were recorded, and its sale with five orders. */
const EARLIER_RELEASE = {
  database: "tests/fixtures/1bc9cdd/sqlite.sql",
  sale: "00000000-0000-7000-8000-000000000012",
};

test("the form shows published measurements, and the list filters by strategy", async (t) => {
  const service = await serve(t);
  await service.createSale("cup");
  const strategies = await service.call("v1/strategies");
  const { published } = strategies.find(({ name }) => name === "db-unique-insert");

  await visit(`${service.url}#/create`, {}, async (page) => {
    await enter(page, { Name: " Spring <b>sale</b> ", SKU: "tea" });
    await page.getByRole("radio", { name: "db-unique-insert" }).check();
    const selected = page.locator(".notice", { hasText: "db-unique-insert" });
    for (const [label, value] of [
      ["Orders/s, batched", published.batched.orders_per_s],
      ["Orders/s, unbatched", published.orders_per_s],
      ["p99 latency (ms)", published.p99_ms],
      ["Outage if a process is killed (s)", published.process_outage_s],
    ]) {
      assert.equal(await metric(selected, label).innerText(), value.toLocaleString("en"));
    }
    assert.equal(await selected.getByText("Outage if a node is killed").count(), 0);
    await see(selected, `The p99 is at ${published.conditions.p99_buyers_per_s} buyers/s`);
    await audit(page, "published");
    await press(page, "Create activity");
    await see(page.getByRole("heading", { level: 1 }), "Spring <b>sale</b>");
    await see(page, "No purchases yet");

    await follow(page, "Activities");
    await see(page, "cup");
    await page.getByLabel("Strategy").selectOption("db-unique-insert");
    await page.getByRole("row", { name: "cup" }).waitFor({ state: "detached" });
    await page.locator("select:focus").waitFor();
    await follow(page, "Open");
    await page.reload();
    await see(page, "Spring <b>sale</b>");
    assert.equal(await page.locator("tbody tr").count(), 1);
    assert.equal(await page.getByLabel("Strategy").inputValue(), "db-unique-insert");
  });
});

test("a sale's page follows its results", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea", { strategy: "db-unique-insert" });
  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    await see(page, "No purchases yet");
    const { latency_ms } = await sell(service, id, 25);
    await see(metric(page, "Sold out (409)"), /^15$/);
    await see(metric(page, "Orders"), /^10$/);
    assert.equal(await metric(page, "Booked (201)").innerText(), "10");
    const p99 = await metric(page, "p99").first().innerText();
    assert.equal(p99, latency_ms.winners.p99.toLocaleString("en"));
    await see(page, "Wait for the lock");

    for (const [series, total] of Object.entries({ orders: 10, refusals: 15 })) {
      const bars = await page.locator(`.timeline .${series} title`).allTextContents();
      const counts = bars.map((title) => Number(title.split("·")[1]));
      assert.equal(
        counts.reduce((sum, count) => sum + count, 0),
        total,
      );
    }
    await audit(page, "results");
  });
});

test("sales that are selected in the list appear side by side, and as CSV", async (t) => {
  const service = await serve(t);
  const name = '双十一 "绿茶", 第一场';
  const first = await service.createSale("tea", { name });
  const second = await service.createSale("tea", { name: "=1+1", strategy: "db-unique-insert" });
  await sell(service, first, 14);
  await sell(service, second, 3);

  let address;
  await visit(service.url, {}, async (page) => {
    await page.getByLabel(`Compare ${name}`).check();
    assert(await page.getByRole("button", { name: "Compare" }).isDisabled());
    await page.getByLabel("Strategy").selectOption("db-unique-insert");
    await page.getByRole("row", { name }).waitFor({ state: "detached" });
    await page.getByLabel("Compare =1+1").check();
    await audit(page, "selection");
    await press(page, "Compare");

    await see(page, "not a benchmark");
    assert.deepEqual(await row(page, "Booked (201)"), ["10", "3"]);
    assert.deepEqual(await row(page, "Sold out (409)"), ["4", "0"]);
    assert.equal((await row(page, "Time to sell out (s)"))[1], "–");
    await audit(page, "comparison");
    const sales = await downloadCsv(page, "Download CSV");
    assert.deepEqual(
      sales.map((sale) => [sale.Name, sale["Activity ID"], sale["Purchases: Sold out (409)"]]),
      [
        [`${name} · ${first.slice(-8)}`, first, "4"],
        [`'=1+1 · ${second.slice(-8)}`, second, "0"],
      ],
    );
    assert.equal(sales[1]["Speed: Time to sell out (s)"], "");
    address = page.url();
  });

  await visit(address, { locale: "zh" }, async (page) => {
    await see(page, "不能当作基准测试");
    assert.deepEqual(await row(page, "下单成功（201）"), ["10", "3"]);
    await audit(page, "comparison-zh");
    assert.equal((await downloadCsv(page, "下载 CSV"))[0].名称, `${name} · ${first.slice(-8)}`);
    await follow(page, "重新选择");
    await see(page, "已选 2 个");
    await press(page, "清空");
    assert.equal(await page.locator("input:checked").count(), 0);
  });
});

test("a comparison has a limit, keeps names as text, and survives a missing sale", async (t) => {
  const service = await serve(t);
  const names = ["+1", "-2", "@SUM(A1)", "＝1", "March 2027", "x".repeat(100), "seventh"];
  const ids = [];
  for (const name of names) {
    ids.push(await service.createSale("tea", { name }));
  }

  const address = (sales) => `${service.url}#/compare?sales=${sales.join(",")}`;
  await visit(address(ids), { expectedErrors: /status of 40[04]/ }, async (page) => {
    await see(page, "Only the first 6 sales");
    await audit(page, "comparison-of-six");
    assert.deepEqual(
      (await downloadCsv(page, "Download CSV")).map((sale) => sale.Name),
      ["'+1", "'-2", "'@SUM(A1)", "'＝1", "March 2027", names[5]].map(
        (name, index) => `${name} · ${ids[index].slice(-8)}`,
      ),
    );
    await follow(page, "Change selection");
    assert(await page.getByLabel("Compare seventh").isDisabled());

    const deleted = randomUUID();
    await page.goto(address([ids[0], deleted, ids[0], ids[1].slice(0, 9)]));
    await see(page, `The activity ${deleted} was not found`);
    assert.deepEqual(await row(page, "Stock"), ["10"]);
    await page.goto(address([]));
    await see(page, "There are no sales to compare");
  });
});

test("a sale of an earlier release has no record, instead of zeros", async (t) => {
  const database = path.join(temporaryDirectory(), "earlier.db");
  execFileSync("sqlite3", [database], { input: fs.readFileSync(EARLIER_RELEASE.database) });
  const options = ["--database-url", `sqlite:${database}`, "--without-tokens"];
  const service = await Flashlock.start(t, "serve", ...options);
  const recent = await service.createSale("tea");
  await sell(service, recent, 2);

  await visit(`${service.url}#/activity/${EARLIER_RELEASE.sale}`, {}, async (page) => {
    await see(page, "An earlier release ran this sale");
    await see(page, "Orders per");
    assert.equal(await page.getByText(/Refusals per|All requests|p99/).count(), 0);

    await page.goto(`${service.url}#/compare?sales=${EARLIER_RELEASE.sale},${recent}`);
    assert.deepEqual(await row(page, "All requests"), ["No record", "2"]);
    assert.deepEqual(await row(page, "Orders"), ["5", "2"]);
    await audit(page, "no-record");
    const [earlier] = await downloadCsv(page, "Download CSV");
    assert.equal(earlier["Conditions: Record of purchases"], "No record");
    assert.equal(earlier["Purchases: All requests"], "");
  });
});

test("a comparison marks every setting that differs, and lists those first", async (t) => {
  const service = await serve(t);
  const hour = 3_600_000;
  const opens_at = new Date(Date.now() + hour).toISOString();
  const locked = { strategy: "db-unique-insert", opens_at };
  const plain = await service.createSale("tea", locked);
  const other = await service.createSale("tea", {
    ...locked,
    name: "Two products",
    skus: [
      { sku: "tea", stock: 4 },
      { sku: "<b>;=1", stock: 6, units_per_user_max: 2 },
    ],
    lock: { watchdog: false },
    closes_at: new Date(Date.parse(opens_at) + hour).toISOString(),
    pay_window_s: 60,
    units_per_user_max: 3,
    rate_limits: { per_user: { rate_per_s: 2, burst: 5 }, per_sku: { rate_per_s: 7, burst: 9 } },
  });

  await visit(`${service.url}#/compare?sales=${plain},${other}`, {}, async (page) => {
    assert.deepEqual(await differences(page), {
      Watchdog: ["Yes", "No"],
      "Scheduled length (min)": ["1,440", "60"],
      "Number of SKUs": ["1", "2"],
      "Total stock of each SKU, now": ["tea × 10", "<b>;=1 × 6, tea × 4"],
      "Limits of single SKUs": ["–", "<b>;=1 ≤ 2"],
      "Payment window (s)": ["900", "60"],
      "Units per user": ["10", "3"],
      "Requests/s per user": ["–", "2"],
      "Burst per user": ["–", "5"],
      "Requests/s per SKU": ["–", "7"],
      "Burst per SKU": ["–", "9"],
    });
    assert.deepEqual(await row(page, "Stock"), ["10", "10"]);
    await audit(page, "differences");

    const sales = await downloadCsv(page, "Download CSV");
    assert.equal(sales[1]["Conditions: Watchdog"], "No");
    // A spreadsheet that expects semicolons would evaluate this SKU.
    assert.doesNotMatch(JSON.stringify(sales), /;=1/);
  });
});

test("the time to sell out is shown with the stock that sold in it", async (t) => {
  const service = await serve(t);
  const restocked = await service.createSale("tea");
  const large = await service.createSale("tea", { skus: [{ sku: "tea", stock: 100 }] });
  await sell(service, restocked, 10);
  await service.change(restocked, { add: [{ sku: "tea", units: 90 }] });

  await visit(`${service.url}#/activity/${restocked}`, {}, async (page) => {
    await see(metric(page, "Added after the sell-out"), /^90$/);
    assert.equal(await metric(page, "Stock").innerText(), "10");
    assert.equal(await metric(page, "Stock at the sell-out").innerText(), "10");

    await page.goto(`${service.url}#/compare?sales=${restocked},${large}`);
    assert.deepEqual((await differences(page)).Stock, ["10", "100"]);
  });
});

test("a rush stays wide, whatever follows or precedes it", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  const results = await sell(service, id, 1);
  const startMs = Date.parse(results.speed.timeline[0].at);
  const point = (second, orders) => ({
    at: new Date(startMs + 1000 * second).toISOString(),
    orders,
    refusals: 0,
  });
  const rush = (second) => [0, 1, 2].map((offset) => point(second + offset, 100));
  const steady = (seconds, orders) => Array.from({ length: seconds }, (_, n) => point(n, orders));
  const cases = [
    { name: "straggler", timeline: [...rush(0), point(663, 1)], stretches: ["11 min"] },
    { name: "early", timeline: [point(0, 1), ...rush(7200)], stretches: ["2 h"] },
    { name: "trickle", timeline: [...rush(0), ...steady(183, 1).slice(3)], stretches: ["3 min"] },
    { name: "two-rushes", timeline: [...rush(0), ...rush(603)], stretches: ["10 min"] },
    { name: "outage", timeline: [...steady(40, 100), ...rush(60)], stretches: [] },
  ];

  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    for (const { name, timeline, stretches } of cases) {
      const json = { ...results, speed: { ...results.speed, timeline } };
      await page.route("**/results", (route) => route.fulfill({ json }));
      await page.reload();
      const bars = page.locator(".timeline .orders", { hasText: "· 100" });
      await bars.first().waitFor();

      const widths = await bars.evaluateAll((all) => all.map((it) => it.getBBox().width));
      const chart = await page.locator(".timeline").boundingBox();
      assert(widths.reduce((sum, width) => sum + width) > chart.width / 4, name);
      assert.equal(await page.locator(".timeline .orders").count(), timeline.length, name);
      const shaded = page.locator(".timeline g").first().locator(".compressed title");
      assert.deepEqual(await shaded.allTextContents(), stretches, name);
      if (name === "straggler") {
        await see(page, "their time is compressed");
        await audit(page, "straggler");
      }
    }
  });
});
