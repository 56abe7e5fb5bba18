// Chooses a strategy and its settings, for a new activity or an existing one.

import { fill, h } from "./dom.js";
import { choice } from "./form.js";
import { publishedDetails, publishedSummary } from "./published.js";
import { t, translated } from "./text.js";
import { definitions, notice } from "./widgets.js";

/**
 * @typedef {import("./settings.js").Settings} Settings
 * @typedef {{ option: string, control: HTMLElement }} OptionalControl Needs `option` of the strategy.
 */

/**
 * Builds the radio buttons named `strategy`, and the controls that the selected one supports. If an
 * activity's own strategy is unavailable, none is selected at first.
 *
 * @param {Strategy[]} strategies
 * @param {Settings} settings
 * @param {Activity} [activity] The activity to change.
 */
export function strategyPicker(strategies, settings, activity) {
  const available = strategies.filter((strategy) => !obstacle(strategy, activity));
  const unavailable = strategies.filter((strategy) => obstacle(strategy, activity));
  const initial = activity
    ? available.find(({ name }) => name === activity.strategy)
    : available[0];
  // All strategies share these controls, so reading about another one resets no value.
  const controls = optionalControls(strategies, settings, activity);
  const details = h("div");

  /** @param {Strategy} strategy */
  function show(strategy) {
    fill(
      details,
      h("div", { class: "notice accent" }, h("strong", {}, strategy.name), profile(strategy)),
      supportedSettings(strategy, controls, settings),
    );
  }

  const choices = available.map((strategy) => {
    const input = {
      type: "radio",
      name: "strategy",
      value: strategy.name,
      required: true,
      checked: strategy === initial,
      onchange: () => show(strategy),
    };
    return choice(input, h("strong", {}, strategy.name), summary(strategy));
  });
  if (initial) {
    show(initial);
  }
  return [
    h("fieldset", { class: "choices", "aria-label": t("strategy") }, choices),
    details,
    unavailable.length > 0 && unavailableList(unavailable, activity),
  ];
}

/**
 * Returns why a strategy cannot be chosen, or `undefined` if it can.
 *
 * @param {Strategy} strategy
 * @param {Activity} [activity]
 */
function obstacle({ available, missing, options }, activity) {
  const needsOption = activity?.deduct === "on-payment" && !canChangeDeduct(activity);
  if (needsOption && !options.includes("deduct-on-payment")) {
    return h("span", {}, t("strategy-lacks-deduct"));
  }
  return available ? undefined : h("span", { lang: "en" }, missing);
}

/** @param {Activity} [activity] */
export function canChangeDeduct(activity) {
  return !activity || activity.phase === "SCHEDULED";
}

/** @param {Strategy} strategy */
function summary(strategy) {
  return [translated(`api-method-${strategy.name}`, strategy.method), publishedSummary(strategy)];
}

/** @param {Strategy} strategy */
function profile(strategy) {
  const { name, choose_it_for, on_failure } = strategy;
  return [
    definitions("facts", {
      [t("strategy-use-case")]: translated(`use-case-${name}`, choose_it_for),
      [t("strategy-on-failure")]: translated(`api-failure-${name}`, on_failure),
    }),
    publishedDetails(strategy),
  ];
}

/**
 * Describes these strategies as fully as the others, to show whether one is worth its server.
 *
 * @param {Strategy[]} strategies
 * @param {Activity} [activity]
 */
function unavailableList(strategies, activity) {
  const entries = strategies.map((strategy) =>
    h(
      "details",
      {},
      h(
        "summary",
        {},
        h("strong", {}, strategy.name),
        " ",
        h(
          "small",
          {},
          summary(strategy),
          h("span", { class: "obstacle" }, obstacle(strategy, activity)),
        ),
      ),
      profile(strategy),
    ),
  );
  return h(
    "details",
    { class: "unavailable" },
    h("summary", { class: "muted" }, t("strategies-unavailable", { count: strategies.length })),
    entries,
  );
}

/**
 * @param {Strategy[]} strategies
 * @param {Settings} settings
 * @param {Activity} [activity]
 * @returns {OptionalControl[]}
 */
function optionalControls(strategies, settings, activity) {
  const allowsNoGuard = strategies.some(({ options }) => options.includes("no-guard"));
  const guards = allowsNoGuard ? ["fence", "lease", "none"] : ["fence", "lease"];
  const controlsByOption = {
    "async-booking": [settings.select("booking", ["sync", "async"])],
    "deduct-on-payment": canChangeDeduct(activity)
      ? [settings.select("deduct", ["on-order", "on-payment"])]
      : [],
    buckets: [settings.number("buckets")],
    "sku-locks": [settings.select("lock.scope", ["activity", "sku"])],
    "lock-settings": [
      settings.select("guard", guards),
      settings.number("lock.ttl_ms"),
      settings.number("lock.wait_ms"),
      settings.flag("lock.watchdog"),
    ],
    gate: [settings.flag("gate", "redis-lua")],
  };
  return Object.entries(controlsByOption).flatMap(([option, controls]) =>
    controls.map((control) => ({ option, control })),
  );
}

/**
 * Shows the controls that a strategy supports, and names the chosen values that it would drop.
 *
 * @param {Strategy} strategy
 * @param {OptionalControl[]} controls
 * @param {Settings} settings
 */
function supportedSettings({ name, options }, controls, settings) {
  const supported = controls.filter(({ option }) => options.includes(option));
  const dropped = controls
    .filter(({ option }) => !options.includes(option))
    .flatMap(({ control }) => settings.describeChoices(control));
  return [
    dropped.length > 0 &&
      notice(
        "warning",
        t("strategy-drops", { name }),
        dropped.map((setting) => h("div", {}, setting)),
      ),
    h(
      "div",
      { class: "fields" },
      supported.map(({ control }) => control),
    ),
  ];
}
