// Produces the results of a sale, and reads them from a page.

import assert from "node:assert/strict";
import fs from "node:fs";

import { press } from "./browser.mjs";
import { until } from "./process.mjs";

/** Sends `buyers` purchases to a sale, and returns its results once they count all of them. */
export async function sell(service, id, buyers) {
  const lines = [{ sku: "tea", quantity: 1 }];
  for (let n = 0; n < buyers; n++) {
    await service.send(`v1/activities/${id}/orders`, { user_id: `user-${n}`, lines });
  }
  return until(async () => {
    const results = await service.call(`v1/activities/${id}/results`);
    return results.purchases.reduce((sum, { count }) => sum + count, 0) === buyers && results;
  });
}

/** Returns the value beside a label in a list of metrics. */
export function metric(scope, label) {
  return scope.locator(`.metrics dt:text-is("${label}") + dd`);
}

/** Returns the values in the first row of the comparison that has this label. */
export async function row(page, label) {
  const cells = page.locator(`tr:has(> th:text-is("${label}"))`).first().locator("td");
  await cells.first().waitFor();
  return cells.allInnerTexts();
}

/** Downloads the CSV file, and returns an object for each row. */
export async function downloadCsv(page, label) {
  const [download] = await Promise.all([page.waitForEvent("download"), press(page, label)]);
  const bytes = fs.readFileSync(await download.path());
  assert.deepEqual([...bytes.subarray(0, 3)], [0xef, 0xbb, 0xbf]);

  const lines = bytes.subarray(3).toString().trimEnd().split("\r\n");
  const [headings, ...rows] = lines.map((line) =>
    [...`${line},`.matchAll(/(?:"((?:[^"]|"")*)"|([^,"]*)),/g)].map(
      ([, quoted, bare]) => quoted?.replaceAll('""', '"') ?? bare,
    ),
  );
  return rows.map((cells) => {
    assert.equal(cells.length, headings.length);
    return Object.fromEntries(headings.map((heading, index) => [heading, cells[index]]));
  });
}

/** Returns the rows of a side-by-side table that are marked as different, by their labels. */
export async function differences(page) {
  const rows = page.locator(".side-by-side tbody.marked:first-of-type tr:not(.section)");
  await rows.first().waitFor();
  const cells = await rows.evaluateAll((all) =>
    all.map((row) => [...row.cells].map((cell) => cell.innerText)),
  );
  return Object.fromEntries(cells.map(([label, ...values]) => [label, values]));
}
