// Runs every browser test in one Chromium. `make test-browser` installs what it needs.
//
// FLASHLOCK_BIN names the binary and CHROMIUM the browser. If SCREENSHOTS names a directory, it
// receives a picture of each audited page.

import { after } from "node:test";

import { browser } from "./browser.mjs";
import "./console.mjs";
import "./demo.mjs";
import "./messages.mjs";
import "./mistakes.mjs";
import "./orders.mjs";
import "./rehearsal.mjs";
import "./report.mjs";
import "./results.mjs";
import "./session.mjs";
import "./strategy.mjs";

after(() => browser.close());
