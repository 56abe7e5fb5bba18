// Opens pages in Chromium, and checks them for errors, overflow and accessibility.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import path from "node:path";

import { findProgram, TIMEOUT_MS } from "./process.mjs";

// The packages are installed under target/, outside Node's module search path.
const require = createRequire(path.resolve("target/browser/package.json"));
const { chromium } = require("playwright-core");
const axe = require("axe-core");

export const HEIGHT = 900;
/** Each audit covers both widths and both themes, and ends on the desktop. */
const SCREENS = [
  { width: 390, colorScheme: "dark" },
  { width: 1280, colorScheme: "light" },
];

const executablePath =
  process.env.CHROMIUM ?? findProgram("chromium", "chromium-browser", "google-chrome");
export const browser = await chromium.launch({
  executablePath,
  args: ["--disable-gpu", "--disable-quic"],
  // Users' browsers have this cache, but Playwright turns it off.
  ignoreDefaultArgs: ["--disable-back-forward-cache"],
});

/**
 * Opens `url` in a new session and runs `steps`. Fails if the page requests another origin, or logs
 * an error that does not match `expectedErrors`. Violations of the CSP are such errors.
 */
export async function visit(url, { locale = "en", expectedErrors }, steps) {
  const viewport = { width: 1280, height: HEIGHT };
  const context = await browser.newContext({ viewport, locale, reducedMotion: "reduce" });
  const page = await context.newPage();
  const errors = [];
  context.setDefaultTimeout(TIMEOUT_MS);
  page.on("pageerror", (error) => errors.push(error.stack));
  page.on("console", (message) => {
    if (message.type() === "error" && !expectedErrors?.test(message.text())) {
      errors.push(`${message.text()} (${message.location().url})`);
    }
  });
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(url).origin) {
      errors.push(`requested ${request.url()}`);
    }
  });

  try {
    await page.goto(url);
    await steps(page);
    assert.deepEqual(errors, []);
  } catch (error) {
    console.error(errors, await page.locator("body").innerText());
    throw error;
  } finally {
    await context.close();
  }
}

/** Checks that the page fits each screen, and that axe has no serious or critical finding. */
export async function audit(page, name) {
  await page.waitForFunction(() => !document.querySelector(".loading"));
  if (await page.evaluate(() => !window.axe)) {
    await page.evaluate(axe.source);
  }
  for (const { width, colorScheme } of SCREENS) {
    await page.setViewportSize({ width, height: HEIGHT });
    await page.emulateMedia({ colorScheme });
    if (process.env.SCREENSHOTS) {
      const file = path.join(process.env.SCREENSHOTS, `${name}-${width}.png`);
      await page.screenshot({ path: file, fullPage: true, caret: "initial" });
    }

    await assertFits(page);
    const { violations } = await page.evaluate(() =>
      window.axe.run({ resultTypes: ["violations"], preload: false }),
    );
    const findings = violations
      .filter(({ impact }) => ["serious", "critical"].includes(impact))
      .map(
        ({ id, nodes: [node] }) =>
          `${name} at ${width} px, ${id}: ${node.html} ${node.failureSummary}`,
      );
    assert.deepEqual(findings, []);
  }
}

export async function assertFits(page) {
  const { width } = page.viewportSize();
  const needed = await page.evaluate(() => document.documentElement.scrollWidth);
  assert(needed <= width, `${page.url()} is ${needed} px wide in a ${width} px window`);
}

/** Waits until `text` is visible. */
export function see(scope, text) {
  return scope.getByText(text).filter({ visible: true }).first().waitFor();
}

/** Tests click faster than people do. A click on the margin keeps two presses from being a double click. */
export function endClickSeries(page) {
  return page.mouse.click(1, 1);
}

async function click(scope, role, name) {
  const control = scope.getByRole(role, { name, exact: true }).first();
  await endClickSeries(control.page());
  await control.click();
}

export function press(scope, name) {
  return click(scope, "button", name);
}

export function follow(scope, name) {
  return click(scope, "link", name);
}

/** Fills in the controls with these labels. */
export async function enter(scope, values) {
  for (const [label, value] of Object.entries(values)) {
    await scope.getByLabel(label, { exact: true }).last().fill(value);
  }
}

/** Opens the dialog of an action, fills it in and confirms it. */
export async function confirm(page, action, values = {}) {
  const dialog = page.getByRole("dialog");
  await press(page, action);
  await enter(dialog, values);
  await press(dialog, action);
  await dialog.waitFor({ state: "detached" });
}

/** Presses a button, and loses either the response or the request itself. */
export async function pressAndLose(page, scope, name, lost = "response") {
  await page.route("**/v1/**", async (route) => {
    if (route.request().method() === "GET") {
      return route.fallback();
    }
    if (lost === "response") {
      await route.fetch();
    }
    return route.abort();
  });
  await press(scope, name);
  await see(scope, "may or may not have taken effect");
  await page.unroute("**/v1/**");
}
