// Runs the flashlock binary for the duration of a test.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

export const BINARY = path.resolve(process.env.FLASHLOCK_BIN ?? "target/debug/flashlock");
/** Only a failing test waits this long. */
export const TIMEOUT_MS = 90_000;

export function findProgram(...names) {
  const searched = process.env.PATH.split(path.delimiter);
  const candidates = names.flatMap((name) =>
    searched.map((directory) => path.join(directory, name)),
  );
  return candidates.find(fs.existsSync) ?? assert.fail(`${names[0]} is not installed`);
}

/** Returns the first result of `condition` that is truthy. */
export async function until(condition) {
  const deadline = Date.now() + TIMEOUT_MS;
  for (;;) {
    const result = await condition();
    if (result) {
      return result;
    }
    assert(Date.now() < deadline, `timed out: ${condition}`);
    await sleep(50);
  }
}

const directories = [];
process.on("exit", () =>
  directories.forEach((directory) => fs.rmSync(directory, { recursive: true })),
);

/** Creates a directory that is deleted after the tests. */
export function temporaryDirectory() {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), "flashlock-"));
  // Under root, the lab runs databases as another user.
  fs.chmodSync(directory, 0o755);
  directories.push(directory);
  return directory;
}

/** Starts `flashlock serve` on the SQLite file that `executeSql` changes. */
export function serve(test, options = ["--without-tokens"]) {
  return Flashlock.start(test, "serve", "--database-url", "sqlite:sale.db", ...options);
}

/** Starts a Redis server that keeps nothing on disk. Returns its URL, and a function that kills it. */
export async function startRedis(test) {
  const host = randomLoopbackHost();
  const listener = net.createServer().listen(0, host);
  await once(listener, "listening");
  const { port } = listener.address();
  await once(listener.close(), "close");

  const options = ["--bind", host, "--port", port, "--save", ""];
  const child = spawn(findProgram("redis-server"), options, { cwd: temporaryDirectory() });
  async function kill() {
    if (child.kill("SIGKILL")) {
      await once(child, "exit");
    }
  }
  test.after(kill);

  let output = "";
  child.stdout.on("data", (chunk) => (output += chunk));
  await until(() => {
    assert.equal(child.exitCode, null, output);
    return output.includes("Ready to accept connections");
  });
  return { url: `redis://${host}:${port}`, kill };
}

function randomLoopbackHost() {
  return `127.0.${randomInt(1, 8)}.${randomInt(1, 255)}`;
}

/** `flashlock serve` or `flashlock demo`, with all its files in a directory of its own. */
export class Flashlock {
  directory = temporaryDirectory();
  /** With an address of its own, nothing else takes the port during a restart. */
  #address = `${randomLoopbackHost()}:0`;
  #arguments;
  #child;

  static async start(test, ...args) {
    const flashlock = new Flashlock();
    flashlock.#arguments = args;
    test.after(() => flashlock.stop());
    await flashlock.launch();
    return flashlock;
  }

  get url() {
    return `http://${this.#address}/`;
  }

  async launch() {
    const env = { PATH: process.env.PATH, TMPDIR: this.directory };
    this.#child = spawn(BINARY, [...this.#arguments, "--listen", this.#address], {
      cwd: this.directory,
      env,
    });
    let output = "";
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.on("data", (chunk) => (output += chunk));
    }
    this.#address = await until(() => {
      assert.equal(this.#child.exitCode, null, output);
      return output.match(/(?:listening|running at).*?(127[\d.]+:\d+)\D/)?.[1];
    });
  }

  /** Sends the signal of Ctrl-C, and returns the exit status. */
  async stop() {
    if (this.#child.kill("SIGINT")) {
      await once(this.#child, "exit");
    }
    return this.#child.exitCode;
  }

  /** Sends a POST request if there is a body, and otherwise a GET request. */
  send(route, body, headers = {}) {
    return fetch(this.url + route, {
      method: body ? "POST" : "GET",
      headers: { "Content-Type": "application/json", "Idempotency-Key": randomUUID(), ...headers },
      body: JSON.stringify(body),
    });
  }

  /** Returns the body of a response that must be successful. */
  async call(route, body, headers) {
    const response = await this.send(route, body, headers);
    const text = await response.text();
    assert(response.ok, text);
    return JSON.parse(text || "null");
  }

  /** Changes an activity, which must succeed. */
  async change(activity, body) {
    const response = await fetch(`${this.url}v1/activities/${activity}`, {
      method: "PATCH",
      headers: { "Content-Type": "application/json", "Idempotency-Key": randomUUID() },
      body: JSON.stringify(body),
    });
    assert(response.ok, await response.text());
  }

  executeSql(sql) {
    execFileSync("sqlite3", ["-cmd", ".timeout 30000", "sale.db", sql], { cwd: this.directory });
  }

  async createSale(sku, settings = {}) {
    const body = { strategy: "db-conditional-update", skus: [{ sku, stock: 10 }], ...settings };
    return (await this.call("v1/activities", body)).id;
  }

  buy(activity, user_id, sku) {
    return this.call(`v1/activities/${activity}/orders`, {
      user_id,
      lines: [{ sku, quantity: 1 }],
    });
  }
}
