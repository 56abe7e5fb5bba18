// Tells orders apart, and accounts for the orders of a sale.

import assert from "node:assert/strict";
import { test } from "node:test";

import { audit, follow, press, see, visit } from "./browser.mjs";
import { metric } from "./metrics.mjs";
import { serve } from "./process.mjs";

function pay(service, order, provider_txn) {
  return service.call(`v1/orders/${order.id}/payments`, { provider: "bank", provider_txn });
}

test("rows and dialogs name the sale of each order", async (t) => {
  const service = await serve(t, ["--without-tokens", "--without-jobs"]);
  const orders = {};
  for (const name of ["Spring", "<b>Summer</b>", "Autumn"]) {
    orders[name] = await service.buy(await service.createSale("tea", { name }), "ann", "tea");
  }
  await pay(service, orders.Autumn, "txn-1");

  await visit(`${service.url}#/orders?user=ann`, {}, async (page) => {
    const dialog = page.getByRole("dialog");
    async function open(name, action) {
      await press(page.getByRole("row", { name }), action);
      await see(dialog, `${name} · ${orders[name].activity_id.slice(-8)}`);
      await see(dialog, orders[name].id.split(".")[1].slice(0, 8));
    }

    await see(page, "Spring");
    await audit(page, "orders-of-user");
    await open("Spring", "Record payment");
    await press(dialog, "Back");
    await open("<b>Summer</b>", "Cancel order");
    await see(dialog, "tea × 1");
    await audit(page, "cancel");
    await press(dialog, "Cancel order");
    await see(page.getByRole("row", { name: "Summer" }), "Cancelled");
    await open("Autumn", "Refund");
    await see(dialog, "bank · txn-1");
    await press(dialog, "Refund");
    await see(page.getByRole("row", { name: "Autumn" }), "Refunded");

    await follow(page, "Refunds");
    await open("Autumn", "Mark as refunded");
    await press(dialog, "Back");

    service.executeSql("UPDATE outbox SET next_at = NULL, last_error = 'HTTP 400'");
    await follow(page, "Dead letters");
    await open("Spring", "Discard");
    await see(dialog, "order.created");
  });
});

test("an order is listed even if its sale cannot be read", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  await service.buy(id, "ann", "tea");
  await visit(service.url, { expectedErrors: /net::ERR_/ }, async (page) => {
    await page.route(`**/v1/activities/${id}`, (route) => route.abort());
    await page.goto(`${service.url}#/orders?user=ann`);
    await see(page.getByRole("row", { name: "ann" }), id.slice(-8));
  });
});

test("a sale counts its orders by status, and lists them with their payments", async (t) => {
  const service = await serve(t);
  const id = await service.createSale("tea");
  const orders = {};
  for (const user of ["ann", "bob", "cat", "dan", "eve"]) {
    orders[user] = await service.buy(id, user, "tea");
  }
  await pay(service, orders.ann, "<b>txn-ann</b>");
  await pay(service, orders.bob, "txn-bob");
  await pay(service, orders.cat, "txn-cat");
  await service.call(`v1/orders/${orders.cat.id}/refund`, { restock: true });
  await service.call(`v1/orders/${orders.dan.id}/cancel`, {});

  await visit(`${service.url}#/activity/${id}`, {}, async (page) => {
    const counts = {
      Cancelled: 1,
      Refunded: 1,
      Paid: 2,
      "Awaiting payment": 1,
      "Not paid in time": 0,
    };
    for (const [label, count] of Object.entries(counts)) {
      await see(metric(page, label), RegExp(`^${count}$`));
    }

    const users = page.locator("td[data-label=User]");
    await press(page, "Orders");
    await page.getByLabel("Status").selectOption("PAID");
    await page.reload();
    await see(page.getByRole("row", { name: "ann" }), "bank · <b>txn-ann</b>");
    assert.deepEqual((await users.allInnerTexts()).sort(), ["ann", "bob"]);
    await audit(page, "paid-orders");

    await page.getByLabel("Status").selectOption("CLOSED");
    await see(page.getByRole("row", { name: "Refunded" }), "txn-cat");
    assert.deepEqual((await users.allInnerTexts()).sort(), ["cat", "dan"]);
    await page.getByLabel("Status").selectOption("REJECTED");
    await see(page, "No order has this status");
  });
});
