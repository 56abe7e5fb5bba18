// Creates rehearsals, which must never be mistaken for real sales.

import assert from "node:assert/strict";
import { test } from "node:test";

import { audit, enter, follow, press, pressAndLose, see, visit } from "./browser.mjs";
import { differences, downloadCsv } from "./metrics.mjs";
import { serve } from "./process.mjs";

test("the form creates a rehearsal, in which a SKU has its own limit", async (t) => {
  const service = await serve(t);
  await visit(`${service.url}#/create`, { expectedErrors: /net::ERR_/ }, async (page) => {
    await page.getByLabel("Rehearsal").check();
    await enter(page, { SKU: "shoes", "Limit per user": "1" });
    await press(page, "Add SKU");
    await enter(page, { SKU: "socks" });
    await audit(page, "create-rehearsal");
    await press(page, "Create activity");
    await see(page.getByRole("heading", { level: 1 }), "Rehearsal");
    await see(page.getByRole("row", { name: "shoes" }), "At most 1 per user");
    await audit(page, "rehearsal");

    const dialog = page.getByRole("dialog");
    await press(page, "Place order");
    await see(dialog, "an order in the rehearsal");
    assert.equal(await dialog.getByLabel("Units").getAttribute("max"), "1");
    await dialog.getByLabel("SKU").selectOption("socks");
    assert.equal(await dialog.getByLabel("Units").getAttribute("max"), "10");

    await enter(dialog, { "User ID": "an" });
    await pressAndLose(page, dialog, "Place order");
    await enter(dialog, { "User ID": "ann" });
    await press(dialog, "Place order");
    await see(dialog, "The order of an for socks × 1");
    await press(dialog, "OK");
    await press(page, "Cancel order");
    await see(dialog, "shoes, socks · Rehearsal");
  });

  const [{ rehearsal, skus }] = (await service.call("v1/activities")).items;
  assert.equal(rehearsal, true);
  assert.deepEqual(skus, [
    { sku: "shoes", stock: 100, units_per_user_max: 1 },
    { sku: "socks", stock: 100 },
  ]);
});

test("the list, the comparison and its CSV mark rehearsals", async (t) => {
  const service = await serve(t);
  const real = await service.createSale("tea", { name: "Spring" });
  const rehearsals = [];
  for (const strategy of ["db-conditional-update", "db-version", "db-unique-insert"]) {
    const name = `Spring: ${strategy}`;
    rehearsals.push(await service.createSale("tea", { name, strategy, rehearsal: true }));
  }

  await visit(service.url, {}, async (page) => {
    const badges = page.locator(".badge", { hasText: "Rehearsal" });
    await see(page.getByRole("row", { name: "Spring: db-version" }), "Rehearsal");
    assert.equal(await badges.count(), 3);

    await page.goto(`${service.url}#/compare?sales=${rehearsals.join(",")}`);
    await see(page, "Rehearsals are comparable only under the same load");
    assert.equal(await page.locator("thead").locator(badges).count(), 3);
    await audit(page, "rehearsals-compared");

    await follow(page, "Change selection");
    await page.goto(`${service.url}#/compare?sales=${real},${rehearsals[0]}`);
    await see(page, "not a benchmark");
    assert.deepEqual(await differences(page), { Rehearsal: ["–", "Yes"] });
    assert.deepEqual(
      (await downloadCsv(page, "Download CSV")).map((sale) => sale.Name.includes("Rehearsal")),
      [false, true],
    );
  });
});
