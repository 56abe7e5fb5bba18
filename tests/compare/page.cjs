// Tests the HTML report in Chromium at desktop and phone widths, and saves screenshots.
// Usage: node page.cjs FLASHLOCK [RUN]. `make test-page` installs Playwright and runs this.

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { pathToFileURL } = require("node:url");
const { chromium } = require("playwright-core");

const [flashlock, source = "tests/fixtures/222d87d/run"] = process.argv.slice(2);
const OUTPUT = "target/page";
const WIDTHS = [1280, 390];
const HEIGHT = 900;

function findChromium() {
  const candidates = process.env.PATH.split(path.delimiter).map((dir) => path.join(dir, "chromium"));
  const program = process.env.CHROMIUM ?? candidates.find(fs.existsSync);
  assert(program, "Chromium is not installed: apt install chromium, or set CHROMIUM");
  return program;
}

async function checkSummary(page) {
  const headline = await page.locator(".headline h2").boundingBox();
  assert(headline.y + headline.height < HEIGHT, "the headline is not on the first screen");
}

async function checkTimelineLink(page) {
  const link = page.locator("#safety article td a").last();
  await link.click();
  assert(await page.locator(await link.getAttribute("href")).isVisible(), "no timeline opened");
}

async function checkSorting(page) {
  const table = page.locator("#performance table").first();
  await table.locator("thead th:nth-child(3) button").dblclick();
  const values = await table
    .locator("td:nth-child(3)[data-value]")
    .evaluateAll((cells) => cells.map((cell) => Number(cell.dataset.value)));
  assert(values.length > 1, "the table has nothing to sort");
  assert.deepEqual(values, [...values].sort((a, b) => b - a));
}

async function checkWidth(page, width) {
  await page.locator("details").evaluateAll((all) => all.forEach((one) => (one.open = true)));
  const pageWidth = await page.evaluate(() => document.documentElement.scrollWidth);
  assert(pageWidth <= width, `the page is ${pageWidth} px wide in a ${width} px window`);
}

async function checkPage(browser, run, language, width) {
  const page = await browser.newPage({ viewport: { width, height: HEIGHT }, offline: true });
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("requestfailed", (request) => errors.push(request.url()));

  await page.goto(pathToFileURL(path.join(run, "report.html")).href);
  for (const chapter of ["summary", "performance"]) {
    const clip = await page.locator(`#${chapter}`).boundingBox();
    const file = path.join(OUTPUT, `${chapter}-${language}-${width}.png`);
    await page.screenshot({ path: file, fullPage: true, clip });
  }

  await checkSummary(page);
  await checkTimelineLink(page);
  await checkSorting(page);
  await checkWidth(page, width);
  assert.deepEqual(errors, []);
  console.log(`${language} at ${width} px: ok`);
}

async function main() {
  const run = path.resolve(OUTPUT, "run");
  fs.rmSync(run, { recursive: true, force: true });
  fs.cpSync(source, run, { recursive: true });

  const browser = await chromium.launch({ executablePath: findChromium(), args: ["--disable-quic"] });
  try {
    for (const language of ["en", "zh"]) {
      execFileSync(flashlock, ["report", run, "--lang", language]);
      for (const width of WIDTHS) {
        await checkPage(browser, run, language, width);
      }
    }
  } finally {
    await browser.close();
  }
}

main();
