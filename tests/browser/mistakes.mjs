// Double clicks, pasted ids, lost responses, and colleagues who act first.

import assert from "node:assert/strict";
import { test } from "node:test";

import {
  audit,
  confirm,
  endClickSeries,
  enter,
  follow,
  press,
  pressAndLose,
  see,
  visit,
} from "./browser.mjs";
import { serve } from "./process.mjs";

const LOST = { expectedErrors: /net::ERR_|status of 4(09|22)/ };
const UNCHANGED = "This request changed nothing";

/** Clicks a control, and clicks the same place again once `reaction` has resolved. */
async function doubleClick(page, control, reaction) {
  await endClickSeries(page);
  await control.hover();
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
    await reaction();
  }
}

/** Opens a dialog, lets a colleague act, and expects the confirmation to report that. */
async function confirmTooLate(page, action, colleague, expected) {
  const dialog = page.getByRole("dialog");
  await press(page, action);
  await colleague();
  await press(dialog, action);
  await see(dialog, UNCHANGED);
  await see(dialog, expected);
  await press(dialog, "OK");
}

async function paidOrder(service, sale, user) {
  const { id } = await service.buy(sale, user, "tea");
  await service.call(`v1/orders/${id}/payments`, { provider: "bank", provider_txn: `txn-${user}` });
  return id;
}

test("a double click counts once, whatever has appeared under the pointer", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    const writes = [];
    page.on("request", (request) => {
      if (request.method() !== "GET") {
        writes.push(request.url().split("/").pop());
      }
    });
    const heading = page.getByRole("heading", { level: 1 });
    const button = (name) => page.getByRole("button", { name, exact: true });

    await doubleClick(page, button("Pause"), () => see(heading, "Paused"));
    await doubleClick(page, button("Resume"), () => see(heading, "Open"));

    // On a small screen, a dialog's button can open where the first click was.
    await press(page, "Close sale");
    await page.getByRole("dialog").getByRole("button", { name: "Close sale" }).hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await press(page, "Back");

    await button("Pause").focus();
    await page.keyboard.down("Enter");
    await see(heading, "Paused");
    await page.keyboard.down("Enter");
    await page.keyboard.up("Enter");

    await doubleClick(page, button("中文"), () => see(page, "已暂停"));
    assert.equal(await page.evaluate(() => localStorage.getItem("flashlock.language")), "zh");
    assert.deepEqual(writes, ["pause", "resume", "pause"]);
  });
  assert.equal((await service.call(`v1/activities/${id}`)).state, "PAUSED");
});

test("a paused sale that has not opened looks paused", async (t) => {
  const service = await serve(t);
  const opens_at = new Date(Date.now() + 3_600_000).toISOString();
  const id = await service.createSale("tea", { opens_at });
  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    await press(page, "Pause");
    await see(page.getByRole("heading", { level: 1 }), /Scheduled\s*Paused/);
    await follow(page, "Activities");
    await see(page.getByRole("row", { name: "tea" }), "Paused");
  });
});

test("a form that is corrected after a lost response says which activity exists", async (t) => {
  const service = await serve(t);
  await visit(`${service.url}#/create`, LOST, async (page) => {
    await enter(page, { SKU: "tea", Units: "1000" });
    await pressAndLose(page, page, "Create activity");
    await enter(page, { Units: "100" });
    await press(page, "Create activity");
    await see(page, "An earlier attempt has already created this activity");
    await see(page, "tea × 1,000");
    await audit(page, "created-earlier");
    await follow(page, "Open the activity");
    await see(page, "1,000 of 1,000");

    await page.goto(`${service.url}#/create`);
    await enter(page, { SKU: "cup", Units: "1000" });
    await pressAndLose(page, page, "Create activity", "request");
    await enter(page, { Units: "100" });
    await press(page, "Create activity");
    await see(page, "100 of 100");

    await page.goto(`${service.url}#/create`);
    await enter(page, { SKU: "pot", Units: "7" });
    await pressAndLose(page, page, "Create activity");
    await press(page, "Create activity");
    await see(page, "7 of 7");
  });
  assert.equal((await service.call("v1/activities")).items.length, 3);
});

test("a dialog that is corrected after a lost response says what exists", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  await visit(`${service.url}#/activity/${id}`, LOST, async (page) => {
    const dialog = page.getByRole("dialog");
    async function correct(action, first, correction, expected) {
      await press(page, action);
      await enter(dialog, first);
      await pressAndLose(page, dialog, action);
      await enter(dialog, correction);
      await press(dialog, action);
      await see(dialog, UNCHANGED);
      await see(dialog, expected);
    }

    await correct("Change stock", { Units: "1000" }, { Units: "100" }, "is now tea × 1,010");
    await audit(page, "superseded");
    await press(dialog, "OK");
    await correct("Place order", { "User ID": "an" }, { "User ID": "ann" }, "of an for tea × 1");
    await press(dialog, "OK");
    const payment = { Provider: "bank", "Transaction ID": "txn-1" };
    await correct("Record payment", payment, { "Transaction ID": "txn-2" }, /“Paid”.*txn-1/);
    await press(dialog, "OK");
    await see(page.getByRole("row", { name: "Refund" }), "Paid");
    await correct("Place order", { "User ID": "bob", Units: "3" }, { Units: "2" }, "tea × 3");
  });

  const orders = (await service.call(`v1/activities/${id}/orders`)).items;
  assert.deepEqual(
    orders.map(({ user_id }) => user_id),
    ["bob", "an"],
  );
  assert.deepEqual((await service.call("v1/refunds")).items, []);
});

test("the console says what someone else has already done", async (t) => {
  const service = await serve(t, ["--without-tokens", "--without-jobs"]);
  const sale = await service.createSale("tea");
  const paid = await paidOrder(service, sale, "ann");
  const unpaid = (await service.buy(sale, "bob", "tea")).id;

  const url = `${service.url}#/activity/${sale}?tab=orders`;
  await visit(url, { expectedErrors: /status of 404/ }, async (page) => {
    const cancel = () => service.call(`v1/orders/${unpaid}/cancel`, {});
    await confirmTooLate(page, "Cancel order", cancel, /bob .* already closed .*“Cancelled”/);
    await see(page.getByRole("row", { name: "bob" }), "Cancelled");

    const writeOff = () => service.call(`v1/orders/${paid}/refund`, { restock: false });
    await confirmTooLate(page, "Refund", writeOff, /ann .* already closed .*“Refunded”/);
    await see(page, "9 of 9");

    await follow(page, "Refunds");
    const [refund] = (await service.call("v1/refunds")).items;
    const finish = () => service.call(`v1/refunds/${refund.id}/done`, {});
    await confirmTooLate(page, "Mark as refunded", finish, "txn-ann is already marked");
    await see(page, "No refunds are due");

    service.executeSql("UPDATE outbox SET next_at = NULL, last_error = 'HTTP 400'");
    await follow(page, "Dead letters");
    const replay = () => service.call("v1/outbox/dead/replay", {});
    await confirmTooLate(page, "Discard", replay, "no longer a dead letter");
    await see(page, "No dead letters");
  });
});

test("spaces around a pasted value are removed in every form", async (t) => {
  const service = await serve(t);
  const sale = await service.createSale("tea");
  await service.buy(sale, "ann", "tea");
  const url = `${service.url}#/activity/${sale}?tab=orders`;
  await visit(url, { expectedErrors: /status of 409/ }, async (page) => {
    const dialog = page.getByRole("dialog");
    await press(page, "Place order");
    await enter(dialog, { "User ID": "  " });
    await page.keyboard.press("Enter");
    assert.equal(await dialog.locator("input:invalid").count(), 1);
    await enter(dialog, { "User ID": " ann\u3000" });
    await page.keyboard.press("Enter");
    await see(dialog, /already/i);
    await press(dialog, "Back");

    await confirm(page, "Record payment", { Provider: "bank ", "Transaction ID": "\u00a0txn-1\t" });
    await confirm(page, "Refund");
    await follow(page, "Orders");
    await enter(page, { "User ID": "ann " });
    await press(page, "Search");
    await see(page, "tea × 1");

    await follow(page, "API");
    await page.locator("#read-activity > summary").click();
    await enter(page, { id: ` ${sale} ` });
    await press(page, "Send request");
    await see(page, "Response 200");
  });

  assert.equal((await service.call(`v1/activities/${sale}/orders`)).items.length, 1);
  const [{ provider, provider_txn }] = (await service.call("v1/refunds")).items;
  assert.deepEqual([provider, provider_txn], ["bank", "txn-1"]);
});

test("a running sale is listed before any number of newer closed ones", async (t) => {
  const service = await serve(t);
  await service.createSale("running");
  for (let n = 0; n < 26; n++) {
    await service.call(`v1/activities/${await service.createSale(`closed-${n}`)}/close`, {});
  }
  await visit(service.url, {}, async (page) => {
    await see(page, "closed-25");
    assert.match(await page.locator("tbody tr").first().innerText(), /running/);
    await follow(page, "Next page");
    await see(page, "closed-0");
    assert.equal(await page.locator("tbody tr").count(), 2);
  });
});
