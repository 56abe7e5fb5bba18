// The form that creates an activity. The API supplies the valid options, defaults and bounds.

import { activityName, describeStock, rehearsalBadge, strategyLabel } from "./activity-labels.js";
import { isProblem, request } from "./api.js";
import { Attempts } from "./attempts.js";
import { fill, h } from "./dom.js";
import { field, form, numberInput, submitButton, textInput } from "./form.js";
import { Settings } from "./settings.js";
import { strategyPicker } from "./strategy-picker.js";
import { formatTime, t } from "./text.js";
import { button, card, deferred, definitions, notice, pageHeader } from "./widgets.js";

/** @type {Page} */
export const createPage = {
  name: "create",
  parent: "activities",
  render: () => ({
    content: [pageHeader(t("create-title"), t("create-hint")), deferred(createForm)],
  }),
};

async function createForm() {
  /** @type {[Strategy[], OpenApi]} */
  const [strategies, api] = await Promise.all([
    request("GET", "v1/strategies"),
    request("GET", "openapi.json"),
  ]);
  const settings = new Settings(api);
  const sections = [
    card("", h("div", { class: "name-field" }, settings.text("name"), settings.flag("rehearsal"))),
    card(t("stock"), skuEditor(settings)),
    card(t("strategy"), strategyPicker(strategies, settings)),
    card(
      t("create-schedule"),
      h(
        "div",
        { class: "fields" },
        settings.time("opens_at"),
        settings.time("closes_at"),
        settings.number("pay_window_s"),
        settings.number("units_per_user_max"),
      ),
    ),
    advancedSettings(strategies, settings),
  ];
  const buttons = [
    submitButton(t("create-submit")),
    h("a", { class: "button", href: "#/activities" }, t("back")),
  ];

  const attempts = new Attempts();
  const { id } = attempts;
  const existing = h("div", { role: "alert" });
  const element = form([sections, existing], buttons, async (data) => {
    const skus = readSkus(data);
    const body = { id, strategy: data.get("strategy"), skus, ...settings.read(element) };
    try {
      await attempts.run(body, () => request("POST", "v1/activities", { body }));
    } catch (error) {
      if (!isProblem(error, "activity-exists")) {
        throw error;
      }
      // Only this form knows the id, so one of its attempts has created the activity.
      if (attempts.otherThan(body).length > 0) {
        fill(existing, createdEarlier(await request("GET", `v1/activities/${id}`)));
        existing.scrollIntoView({ block: "nearest" });
        return;
      }
    }
    location.hash = `#/activity/${id}`;
  });
  return element;
}

/** @param {Activity} activity */
function createdEarlier(activity) {
  return notice(
    "warning",
    t("create-superseded"),
    t("create-superseded-hint"),
    definitions("facts", {
      [t("name")]: [activityName(activity), " ", rehearsalBadge(activity)],
      [t("stock")]: describeStock(activity),
      [t("strategy")]: strategyLabel(activity),
      [t("opens-at")]: formatTime(activity.opens_at),
      [t("closes-at")]: formatTime(activity.closes_at),
    }),
    h("p", {}, h("a", { href: `#/activity/${activity.id}` }, t("create-open-existing"))),
  );
}

/** @param {Settings} settings */
function skuEditor(settings) {
  const lines = h("div");
  const add = button(t("sku-add"), () => addLine().focus());

  function addLine() {
    const sku = textInput({ name: "sku" });
    const stock = numberInput({ name: "stock", value: 100, ...settings.bounds("skus[].stock") });
    const limit = numberInput({
      name: "limit",
      required: false,
      ...settings.bounds("skus[].units_per_user_max"),
    });
    const remove = button(t("sku-remove"), () => {
      line.remove();
      add.focus();
    });
    const line = h(
      "div",
      { class: "sku-line" },
      field(t("sku"), sku),
      field(t("units"), stock),
      field(t("sku-limit"), limit),
      remove,
    );
    lines.append(line);
    return sku;
  }

  addLine();
  return [lines, h("div", { class: "buttons" }, add, h("small", {}, t("sku-limit-hint")))];
}

/** @param {FormData} data */
function readSkus(data) {
  const stocks = data.getAll("stock");
  const limits = data.getAll("limit");
  return data.getAll("sku").map((sku, index) => ({
    sku,
    stock: Number(stocks[index]),
    units_per_user_max: limits[index] ? Number(limits[index]) : undefined,
  }));
}

/**
 * @param {Strategy[]} strategies
 * @param {Settings} settings
 */
function advancedSettings(strategies, settings) {
  const canShare = strategies.some(({ options }) => options.includes("shared-rate-limits"));
  const section = h(
    "details",
    { class: "card" },
    h("summary", {}, t("create-advanced")),
    h(
      "div",
      { class: "fields" },
      settings.tokenBucket("rate_limits.per_user"),
      settings.tokenBucket("rate_limits.per_sku"),
      settings.number("batch_max"),
      settings.flag("limits"),
      canShare && settings.flag("rate_limits.shared"),
    ),
  );
  // The browser can point out an invalid value only if it is visible.
  section.addEventListener("invalid", () => (section.open = true), { capture: true });
  return section;
}
