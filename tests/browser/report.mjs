// Tests the HTML report at desktop and phone widths. REPORT_RUN selects another run directory.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { assertFits, HEIGHT, visit } from "./browser.mjs";
import { BINARY, temporaryDirectory } from "./process.mjs";

const SOURCE = process.env.REPORT_RUN || "tests/fixtures/222d87d/run";

async function checkSummary(page) {
  const headline = await page.locator(".headline h2").first().boundingBox();
  assert(headline.y + headline.height < HEIGHT, "the headline is not on the first screen");
}

async function checkTimelineLink(page) {
  const link = page.locator("#safety article td a").last();
  await link.click();
  assert(await page.locator(await link.getAttribute("href")).isVisible(), "no timeline opened");
}

async function checkSorting(page) {
  const table = page.locator("#performance table:has(td:nth-child(3)[data-value])").first();
  await table.locator("thead th:nth-child(3) button").dblclick();
  const values = await table
    .locator("td:nth-child(3)[data-value]")
    .evaluateAll((cells) => cells.map((cell) => Number(cell.dataset.value)));
  assert(values.length > 1, "the table has nothing to sort");
  assert.deepEqual(
    values,
    [...values].sort((a, b) => b - a),
  );
}

async function checkSortingOfGroupedDigits(page) {
  const map = page.locator("#summary table", { hasText: "10,000" }).filter({ hasText: "30,000" });
  const units = () => map.locator("tbody th").allTextContents();
  const ascending = ["100", "300", "1,000", "3,000", "10,000"];
  const heading = map.locator("thead th:first-child button");
  await heading.click();
  assert.deepEqual(await units(), ascending);
  await heading.click();
  assert.deepEqual(await units(), ascending.toReversed());
}

async function checkPage(page, width) {
  await page.setViewportSize({ width, height: HEIGHT });
  await checkSummary(page);
  await checkTimelineLink(page);
  await page.locator("details").evaluateAll((all) => all.forEach((one) => (one.open = true)));
  await checkSorting(page);
  if (!process.env.REPORT_RUN) {
    await checkSortingOfGroupedDigits(page);
  }
  await assertFits(page);
  if (width >= 1280) {
    await checkLastColumns(page);
  }
}

async function checkLastColumns(page) {
  const hidden = await page
    .locator(":is(#designs, #decision) .scroll")
    .evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth));
  assert(hidden.length > 0, "the report has no decision table");
  assert.equal(Math.max(...hidden), 0, "a table is clipped");
}

test("the HTML report fits the screen, opens timelines and sorts tables", async () => {
  const run = temporaryDirectory();
  const url = pathToFileURL(path.join(run, "report.html")).href;
  fs.cpSync(SOURCE, run, { recursive: true });
  for (const language of ["en", "zh"]) {
    execFileSync(BINARY, ["report", run, "--lang", language]);
    for (const width of [1280, 390]) {
      await visit(url, {}, (page) => checkPage(page, width));
    }
  }
});
