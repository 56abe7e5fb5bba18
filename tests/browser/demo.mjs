// Runs `flashlock demo` on real servers.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { test } from "node:test";

import { audit, enter, follow, press, see, visit } from "./browser.mjs";
import { BINARY, Flashlock, until } from "./process.mjs";

const FAULT = { kind: "fault", scenarios: ["holder_pause.redis-set-nx.none.write"] };

/** Returns the working directory of each process that runs below `directory`. */
function serversIn(directory) {
  const directories = fs.readdirSync("/proc").flatMap((pid) => {
    try {
      return fs.readlinkSync(`/proc/${pid}/cwd`);
    } catch {
      return [];
    }
  });
  return directories.filter((cwd) => cwd.startsWith(`${directory}/`));
}

async function race(page) {
  await see(page, "not a benchmark");
  await enter(page, { "Units per lane": "40" });
  await press(page, "Start race");
  await see(page, "The run has finished");
  const verdicts = await page.locator(".lanes .badge").allTextContents();
  assert.match(verdicts.pop(), /^Oversold by \d+$/);
  assert.deepEqual(verdicts, Array(3).fill("Sold exactly its stock"));
  await audit(page, "race");

  await follow(page, "Activities");
  await see(page, "Each activity is one flash sale");
  await audit(page, "activities");

  const oversold = page.getByRole("row").filter({ hasText: /Oversold by \d+/ });
  await oversold.getByRole("link").click();
  await see(page, "The orders hold more units than were on sale");
  assert.match(await page.locator(".stats").textContent(), /^Available0Deducted/);
  await audit(page, "oversold");
}

/** Shows the finished race as if it had ended early, which otherwise takes a minute. */
async function showUnfinishedRace(page, demo) {
  const run = await demo.call("demo/runs/race");
  const [stopped, selling, , control] = run.standings.lanes;
  Object.assign(stopped, { live_orders: 30, available: 10 });
  Object.assign(selling, { live_orders: 30, available: 10, verdict: null });
  Object.assign(control, { live_orders: 30, available: 35 });
  await page.route("**/demo/runs/race", (route) => route.fulfill({ json: run }));

  for (const verdict of [null, "ok"]) {
    control.verdict = verdict;
    await page.reload();
    await see(page, "Stopped before selling out");
    const unsafe = await page.locator(".lanes .verdict.bad .badge").allTextContents();
    assert.deepEqual(unsafe, ["Stock count too high by 25"]);
  }
  await audit(page, "lost-updates");

  await press(page, "中文");
  await see(page, "库存计数虚高 25 件");
  await audit(page, "lost-updates-zh");
}

async function injectFaultAfterRead(page) {
  const fault = page.getByLabel("Fault", { exact: true });
  await fault.selectOption("Process pauses after the read");
  await page.locator('[name=scenario][value$=".lease.read"]').check();
  await press(page, "Inject fault");
  await see(page, "holder_pause.redis-set-nx.fence.read");
  const cards = await page.locator(".verdict").allTextContents();
  const cardOf = (guard) => cards.find((text) => text.includes(`.${guard}.read`));
  assert.match(cardOf("fence"), /Reads stock.*Fault ends.*Stale write rejected/s);
  assert.doesNotMatch(cardOf("none"), /Stale write rejected/);
  assert.doesNotMatch(cardOf("lease"), /Stale write rejected/);
  await audit(page, "fault-after-read");

  await press(page, "中文");
  await see(page, "过期写入被拒绝");
  await audit(page, "fault-after-read-zh");
}

async function injectFault(page) {
  await press(page, "Inject fault");
  await see(page, /The run (has finished|failed)/);
  const [unfenced, fenced] = await page.locator(".verdict").allTextContents();
  assert.match(unfenced, /oversold by \d+.*Stale write accepted/s);
  assert.match(fenced, /\+ fence.*✓ safe.*Stale write rejected/s);
  await audit(page, "fault");

  await press(page, "中文");
  await see(page, "过期写入被拒绝");
}

async function runIncident(page) {
  await page.getByRole("radio", { name: "check-then-decrement" }).check();
  await press(page, "Run incident");
  await see(page, /The run (has finished|failed)/);
  const cells = page.getByRole("row", { name: "Units oversold" }).getByRole("cell");
  assert.match((await cells.allTextContents()).join(" "), /^Units oversold [1-9]\d* 0$/);
  await see(page, "No overselling (S1)");
  await audit(page, "incident");
}

/** Selects the last value of every list and toggles every checkbox that a strategy offers. */
async function createWithEveryOption(page, demo, strategy) {
  await page.goto(`${demo.url}#/create`);
  await enter(page, { SKU: "tea" });
  await page.locator(`[name=strategy][value=${strategy}]`).check();
  await page.getByText("限流与批量").click();
  await enter(page, { "每 SKU 每秒请求数": "0.5", "每 SKU 突发量": "3" });
  await page.locator("form").evaluate((form) => {
    form.querySelectorAll("select").forEach((list) => (list.selectedIndex = list.length - 1));
    form.querySelectorAll("[type=checkbox]").forEach((box) => box.click());
  });
  await press(page, "创建活动");
  await page.waitForURL(/#\/activity\//);
  return demo.call(`v1/activities/${page.url().split("/").pop()}`);
}

async function createActivities(page, demo) {
  await see(page, "适用场景");
  await audit(page, "create");

  const locked = await createWithEveryOption(page, demo, "redis-set-nx");
  assert.deepEqual(
    [locked.guard, locked.gate, locked.lock.scope, locked.lock.watchdog],
    ["none", "redis-lua", "sku", false],
  );
  assert.equal(locked.rehearsal, true);
  assert.deepEqual(locked.rate_limits, { per_sku: { rate_per_s: 0.5, burst: 3 }, shared: true });
  assert.equal((await createWithEveryOption(page, demo, "redis-lua")).booking, "async");
  assert.equal(
    (await createWithEveryOption(page, demo, "db-conditional-update")).deduct,
    "on-payment",
  );
}

async function sendInvalidRequests(demo) {
  for (const route of ["demo/runs", "v1/activities"]) {
    assert.equal((await demo.send(route, FAULT, { Origin: "http://other.example" })).status, 403);
  }
  const request = http.get(`${demo.url}demo/menu`, { headers: { Host: "other.example" } });
  const [response] = await once(request, "response");
  assert.equal(response.resume().statusCode, 421);

  for (const job of [
    { kind: "fault", scenarios: [] },
    { kind: "fault", scenarios: ["holder_pause"] },
    { kind: "race", strategies: ["redis-lua"], stock: 1e9 },
    { kind: "race", strategies: ["redis-lua", "redis-lua"], stock: 10 },
    { kind: "incident", name: "unknown" },
  ]) {
    assert.equal((await demo.send("demo/runs", job)).status, 400);
  }
}

async function interrupt(demo) {
  const idle = new Set(serversIn(demo.directory));
  await demo.call("demo/runs", FAULT);
  assert.equal((await demo.send("demo/runs", FAULT)).status, 503);
  await until(() => serversIn(demo.directory).some((cwd) => !idle.has(cwd)));

  assert.equal(await demo.stop(), 0);
  assert.deepEqual(serversIn(demo.directory), []);
  assert.deepEqual(fs.readdirSync(demo.directory), []);
}

test("the demo", async (t) => {
  const demo = await Flashlock.start(t, "demo");
  await t.test("oversells only in the no-lock lane", () => visit(demo.url, {}, race));
  await t.test("marks a lane that loses updates before it oversells", () =>
    visit(demo.url, {}, (page) => showUnfinishedRace(page, demo)),
  );
  await t.test("rejects a stale write only with a fence", () =>
    visit(`${demo.url}#/break`, {}, injectFault),
  );
  await t.test("shows the rejection of a write that follows the fault", () =>
    visit(`${demo.url}#/break`, {}, injectFaultAfterRead),
  );
  await t.test("reproduces and fixes an incident", () =>
    visit(`${demo.url}#/incidents`, {}, runIncident),
  );
  await t.test("accepts the options that the form offers, in Chinese", () =>
    visit(`${demo.url}#/create`, { locale: "zh-CN" }, (page) => createActivities(page, demo)),
  );
  await t.test("rejects other sites and invalid runs", () => sendInvalidRequests(demo));
  await t.test("leaves nothing behind after Ctrl-C during a run", () => interrupt(demo));
});

test("the demo listens only on loopback", () => {
  // With --help, the command could not start even if it accepted the address.
  const { status, stderr } = spawnSync(BINARY, ["demo", "--listen=0.0.0.0:0", "--help"]);
  assert.equal(status, 2);
  assert.match(stderr.toString(), /needs a loopback address/);
});
