// The form that changes an activity's strategy, at any time.

import { activityLink, strategyLabel } from "./activity-labels.js";
import { isProblem, Problem, request } from "./api.js";
import { Attempts, Overwrites, Superseded } from "./attempts.js";
import { describeStrategy } from "./conditions.js";
import { toast } from "./dialog.js";
import { fill, h, patch } from "./dom.js";
import { choice, form, submitButton } from "./form.js";
import { Settings } from "./settings.js";
import { canChangeDeduct, strategyPicker } from "./strategy-picker.js";
import { t } from "./text.js";
import { card, deferred, notice, pageHeader } from "./widgets.js";

/** @type {Page} */
export const changeStrategyPage = {
  name: "strategy",
  parent: "activities",
  selection: ({ id }) => ({ activity: id || "none" }),
  render({ overview, signal }) {
    const header = h("div");
    return {
      content: [header, deferred(() => changeForm(overview.items[0].activity, signal))],
      update({ items: [{ activity }] }) {
        patch(header, pageHeader(t("change-strategy"), activityLink(activity)));
      },
    };
  },
};

/**
 * @param {Activity} activity
 * @param {AbortSignal} signal
 */
async function changeForm(activity, signal) {
  /** @type {[Strategy[], OpenApi]} */
  const [strategies, api] = await Promise.all([
    request("GET", "v1/strategies"),
    request("GET", "openapi.json"),
  ]);
  const settings = new Settings(api, activity);
  const change = new StrategyChange(activity);
  const activityPage = `#/activity/${activity.id}`;

  const backlog = h("div", { role: "alert" });
  const discard = choice({ name: "discard" }, t("discard-backlog"), t("discard-backlog-hint"));
  const fields = [
    card(
      "",
      h("p", { class: "muted lead" }, t("change-strategy-hint")),
      unavailableNotice(activity, strategies),
      strategyPicker(strategies, settings, activity),
    ),
    card("", h("div", { class: "fields" }, settings.number("batch_max"))),
    backlog,
  ];
  const buttons = [
    submitButton(t("change-strategy")),
    h("a", { class: "button", href: activityPage }, t("back")),
  ];

  const element = form(fields, buttons, async (data) => {
    const body = {
      strategy: data.get("strategy"),
      // The API never drops this setting by itself, and most strategies have no control for it.
      deduct: canChangeDeduct(activity) ? "on-order" : undefined,
      ...settings.read(element),
      discard_backlog: data.has("discard") || undefined,
    };
    try {
      const changed = await change.send(body);
      toast(notice("accent", t("change-strategy-done", { strategy: strategyLabel(changed) })));
    } catch (error) {
      if (error instanceof Problem && error.pointer === "/discard_backlog") {
        fill(backlog, notice("bad", t("backlog-lost"), t("backlog-lost-hint"), discard));
        backlog.scrollIntoView({ block: "nearest" });
        return;
      }
      // Redis can also fail while the backlog is booked, and then no retry completes the change.
      if (isProblem(error, "outcome-unknown") && change.known.booking === "async") {
        fill(backlog, notice("warning", t("backlog-pending"), t("backlog-pending-hint"), discard));
      }
      throw error;
    }
    if (!signal.aborted) {
      location.hash = activityPage;
    }
  });
  return element;
}

/**
 * @param {Activity} activity
 * @param {Strategy[]} strategies
 */
function unavailableNotice(activity, strategies) {
  const current = strategies.find(({ name }) => name === activity.strategy);
  return (
    current?.available === false &&
    notice(
      "warning",
      t("change-strategy-unavailable", { name: current.name }),
      h("span", { lang: "en" }, current.missing),
    )
  );
}

/** The submissions of one form. */
class StrategyChange {
  /** @type {Attempts<object>} */
  #attempts = new Attempts();
  #overwrites = new Overwrites();

  /** @param {Activity} activity */
  constructor(activity) {
    /** The activity as the operator has last been told of it. */
    this.known = activity;
  }

  /**
   * @param {object} body
   * @returns {Promise<Activity>}
   */
  async send(body) {
    const path = `v1/activities/${this.known.id}`;
    // After an attempt with an unknown outcome, a difference is probably that attempt's.
    if (!this.#attempts.isUncertain) {
      this.#checkUnchanged(await request("GET", path));
    }
    const headers = this.#overwrites.headers(body);
    return this.#attempts.run(body, () => request("PATCH", path, { body, headers }));
  }

  /**
   * Throws once for each change that someone else has made.
   *
   * @param {Activity} current
   */
  #checkUnchanged(current) {
    const settings = describeStrategy(current);
    const hasChanged = settings !== describeStrategy(this.known);
    this.known = current;
    if (hasChanged) {
      throw new Superseded(t("change-strategy-superseded", { settings }));
    }
  }
}
