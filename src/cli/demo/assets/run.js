// Starts a run of the harness and follows it to its end.

import { isProblem, poll, Problem, request } from "./api.js";
import { h, patch } from "./dom.js";
import { form, submitButton } from "./form.js";
import { language, t } from "./text.js";
import { card, deferred, emptyState, errorNotice, notice, spinner } from "./widgets.js";

const POLL_INTERVAL_MS = 250;

/**
 * Shows an experiment's form and its latest run, which continues while the page is closed.
 *
 * @param {Experiment} experiment
 * @param {AbortSignal} signal
 */
export function experimentView(experiment, signal) {
  return deferred(async () => {
    /** @type {[Menu, Run | null]} */
    const [menu, latest] = await Promise.all([
      request("GET", "demo/menu"),
      request("GET", `demo/runs/${experiment.kind}`),
    ]);
    return experiment.obstacle?.(menu) || controls(experiment, menu, latest, signal);
  });
}

/**
 * @param {Experiment} experiment
 * @param {Menu} menu
 * @param {Run | null} run
 * @param {AbortSignal} signal
 */
function controls(experiment, menu, run, signal) {
  const { kind } = experiment;
  const status = h("span", { class: "muted", role: "status" });
  const results = h("div");

  function show() {
    patch(status, run ? t(`run-${run.state}`) : "");
    patch(results, outcome(experiment, run));
  }

  async function follow() {
    if (run?.state !== "running") {
      return;
    }
    try {
      run = await request("GET", `demo/runs/${kind}`);
      show();
    } catch (error) {
      patch(results, errorNotice(error));
    }
  }

  /** @param {FormData} data */
  async function start(data) {
    const job = experiment.job(data, menu);
    await request("POST", "demo/runs", { body: { kind, ...job } }).catch((error) => {
      throw isProblem(error, "busy") ? new Problem("running", t("run-busy"), "") : error;
    });
    run = { job, state: "running", standings: null };
    show();
    results.scrollIntoView({ block: "nearest" });
  }

  show();
  poll(follow, POLL_INTERVAL_MS, signal);
  const fields = experiment.fields(menu, run?.job ?? {});
  return [card("", form(fields, [submitButton(t(`${kind}-start`)), status], start)), results];
}

/**
 * @param {Experiment} experiment
 * @param {Run | null} run
 */
function outcome({ kind, results }, run) {
  if (!run) {
    return card("", emptyState(t("run-none"), t("run-none-hint")));
  }
  if (run.state === "failed") {
    return notice("bad", t("run-failed"), run.error);
  }
  return results(run) || card("", spinner(t(`${kind}-waiting`)));
}

/**
 * Shows a chart of the report, whose exporter has escaped all text.
 *
 * @param {Localized} chart
 */
export function figure(chart) {
  const { documentElement } = new DOMParser().parseFromString(chart[language], "image/svg+xml");
  return h("figure", {}, documentElement);
}
