// The entry point of the console.

import { PAGES } from "./pages.js";
import { start } from "./shell.js";

start(PAGES);
