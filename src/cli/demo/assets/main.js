// Replaces the console's entry point. The demo's scripts are served next to the console's.

import { breakPage, incidentsPage } from "./break.js";
import { PAGES } from "./pages.js";
import { racePage } from "./race.js";
import { start } from "./shell.js";

start([racePage, breakPage, incidentsPage, ...PAGES]);
