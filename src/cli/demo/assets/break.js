// The pages that inject a fault or reproduce an incident, and show the report on it.

import { Problem } from "./api.js";
import { fill, h } from "./dom.js";
import { choice, choiceGroup, field, options } from "./form.js";
import { experimentView, figure } from "./run.js";
import { language, t } from "./text.js";
import { badge, codeBlock, notice, pageHeader, table } from "./widgets.js";

const GUARDS = ["none", "lease", "fence"];
/** @type {Record<NonNullable<Entry["status"]>, Tone>} */
const STATUS_TONES = { good: "good", unknown: "warning", bad: "bad" };

/** @type {Experiment} */
const faults = {
  kind: "fault",
  obstacle: ({ scenarios }) =>
    scenarios.length === 0 &&
    notice("warning", t("fault-unavailable"), t("fault-unavailable-hint")),
  fields: faultFields,
  job(data) {
    if (!data.has("scenario")) {
      throw new Problem("selection", t("fault-select"), "");
    }
    return { scenarios: data.getAll("scenario").map(String) };
  },
  results,
};

/** @type {Experiment} */
const incidents = {
  kind: "incident",
  obstacle: faults.obstacle,
  fields: incidentFields,
  job: (data) => ({ name: String(data.get("incident")) }),
  results,
};

/** @type {Page} */
export const breakPage = {
  name: "break",
  render: ({ name, signal }) => ({ content: [header(name), experimentView(faults, signal)] }),
};

/** @type {Page} */
export const incidentsPage = {
  name: "incidents",
  parent: "break",
  render: ({ name, signal }) => ({ content: [header(name), experimentView(incidents, signal)] }),
};

/** @param {string} current */
function header(current) {
  const links = ["break", "incidents"].map((name) =>
    h(
      "a",
      { class: "button", href: `#/${name}`, "aria-current": name === current && "page" },
      t(`mode-${name}`),
    ),
  );
  return pageHeader(t("page-break"), t(`mode-${current}-hint`), links);
}

/**
 * Offers only the faults of the chosen lock, and only the guards of the chosen fault.
 *
 * @type {Experiment["fields"]}
 */
function faultFields({ scenarios }, previous) {
  const repeated = scenarios.filter(({ name }) => previous.scenarios?.includes(name));
  const wanted = new Set(
    repeated.length > 0 ? repeated.map(({ guard }) => guard) : ["none", "fence"],
  );
  const initial = repeated[0] ?? scenarios[0];

  const locks = [...new Set(scenarios.map((scenario) => scenario.lock))];
  const lock = h("select", { onchange: () => showFaults(fault.value) }, options(locks));
  const fault = h("select", { onchange: showGuards });
  const guards = h("div", { class: "even" });
  const ofLock = () => scenarios.filter((scenario) => scenario.lock === lock.value);

  /** @param {string} preferred */
  function showFaults(preferred) {
    const labels = [...new Set(ofLock().map((scenario) => scenario.fault[language]))];
    fill(fault, options(labels));
    fault.selectedIndex = Math.max(0, labels.indexOf(preferred));
    showGuards();
  }

  function showGuards() {
    const ofFault = ofLock().filter((scenario) => scenario.fault[language] === fault.value);
    const choices = GUARDS.map((guard) => {
      const value = ofFault.find((scenario) => scenario.guard === guard)?.name;
      const checked = value !== undefined && wanted.has(guard);
      const onchange = () => wanted.delete(guard) || wanted.add(guard);
      const hint = value ? t(`guard-${guard}-hint`) : t("fault-no-scenario");
      return choice(
        { name: "scenario", value, checked, disabled: !value, onchange },
        t(`guard-${guard}`),
        hint,
      );
    });
    fill(guards, choiceGroup(t("fault-guards"), choices));
  }

  lock.value = initial.lock;
  showFaults(initial.fault[language]);
  return [
    h("div", { class: "aside" }, field(t("fault-lock"), lock), field(t("fault-fault"), fault)),
    guards,
  ];
}

/** @type {Experiment["fields"]} */
function incidentFields(menu, previous) {
  const selected =
    previous.name ?? menu.incidents.find(({ missing }) => missing.length === 0)?.name;
  const choices = menu.incidents.map(({ name, failure, missing }) => {
    const disabled = missing.length > 0;
    const hint = disabled
      ? t("incident-missing", { packages: missing.join(" ") })
      : failure[language];
    const input = {
      type: "radio",
      name: "incident",
      value: name,
      checked: name === selected,
      disabled,
    };
    return choice(input, h("strong", {}, name), hint);
  });
  return h("div", { class: "even" }, choiceGroup(t("mode-incidents"), choices));
}

/** @type {Experiment["results"]} */
function results({ excerpts }) {
  return excerpts && h("div", { class: "columns" }, excerpts.map(excerptCard));
}

/** @param {Excerpt} excerpt */
function excerptCard({ title, verdict, note, chart, headings, rows, command }) {
  /** @type {Column<Entry[]>[]} */
  const columns = headings.map((heading, index) => ({
    heading: heading[language] || t("incident-metric"),
    class: index === 0 ? "wide" : "number",
    cell: (row) => entry(row[index]),
  }));
  return h(
    "section",
    { class: `card verdict ${STATUS_TONES[verdict?.status ?? "unknown"]}` },
    h("h2", {}, title[language]),
    verdict !== null && entry(verdict),
    h("p", { class: "muted" }, note[language]),
    chart !== null && figure(chart),
    rows.length > 0 && table(rows, columns),
    command !== null && codeBlock(command),
  );
}

/** @param {Entry} cell */
function entry({ text, status }) {
  return status ? badge(STATUS_TONES[status], text[language]) : text[language];
}
