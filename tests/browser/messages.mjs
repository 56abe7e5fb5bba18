// Keeps the catalogues consistent with each other, with the scripts and with the API.

import assert from "node:assert/strict";
import fs from "node:fs";
import { test } from "node:test";

import { fieldsOf } from "../../src/service/console/assets/schema.js";
import { Flashlock } from "./process.mjs";

const CONSOLE = "src/service/console";
const DEMO = "src/cli/demo";

function read(...files) {
  return files.map((file) => fs.readFileSync(file, "utf8")).join("\n");
}

/** Returns the argument names of each message. */
function signatures(language) {
  const source = read(`${CONSOLE}/text/${language}/console.ftl`, `${DEMO}/text/${language}.ftl`);
  const messages = [...source.matchAll(/^([\w-]+) = (.*)/gm)];
  return new Map(messages.map(([, key, text]) => [key, new Set(text.match(/\$\w+/g))]));
}

test("both languages have every message that a script names", () => {
  const english = signatures("en");
  assert.deepEqual(signatures("zh"), english);

  const files = [CONSOLE, DEMO].flatMap((root) =>
    fs.readdirSync(`${root}/assets`).map((name) => `${root}/assets/${name}`),
  );
  const named = read(...files).match(/(?<=\bt\(")[^"]+/g);
  assert.deepEqual(
    named.filter((key) => !english.has(key)),
    [],
  );
});

test("a comparison has a row for every setting", async (t) => {
  const service = await Flashlock.start(t, "serve", "--without-tokens");
  const api = await service.call("openapi.json");
  const fields = fieldsOf(api, api.components.schemas.NewActivity);
  const paths = fields.map(({ path }) => path);
  const settings = paths.filter((path) => !paths.some((other) => other.startsWith(`${path}.`)));
  const conditions = read(`${CONSOLE}/assets/conditions.js`);

  // These appear in a column's heading, or as a part of another row.
  const elsewhere = /^(id|name|guard|opens_at|closes_at|skus.*)$/;
  assert(settings.includes("lock.watchdog"));
  assert.deepEqual(
    settings.filter(
      (path) => !elsewhere.test(path) && !RegExp(`\n  "?${path}"?: `).test(conditions),
    ),
    [],
  );
});

test("every strategy and operation is described in Chinese", async (t) => {
  const service = await Flashlock.start(t, "serve", "--without-tokens");
  const messages = await service.call("console/zh.json");
  const strategies = await service.call("v1/strategies");
  const operations = Object.values((await service.call("openapi.json")).paths).flatMap(
    Object.values,
  );
  const keys = [
    ...strategies.flatMap(({ name }) => [
      `api-method-${name}`,
      `api-failure-${name}`,
      `use-case-${name}`,
    ]),
    ...operations.flatMap(({ operationId: id }) => [`api-${id}`, `api-${id}-description`]),
  ];
  assert.deepEqual(
    keys.filter((key) => !(key in messages)),
    [],
  );
});
