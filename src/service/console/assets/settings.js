// The controls for an activity's optional settings, each named by its JSON path.

import { fill, h } from "./dom.js";
import { choice, field, options, textInput } from "./form.js";
import { fieldsOf, typeOf } from "./schema.js";
import { t } from "./text.js";

/** Builds controls with the defaults and bounds of the OpenAPI document. */
export class Settings {
  #fields;

  /** @param {OpenApi} api */
  constructor(api) {
    this.#fields = fieldsOf(api, api.components.schemas.NewActivity);
  }

  /** @param {string} path */
  bounds(path) {
    const schema = this.#schema(path);
    return {
      min: schema.minimum,
      max: schema.maximum,
      step: typeOf(schema) === "integer" ? 1 : "any",
    };
  }

  /** @param {string} path */
  number(path) {
    return labelled(path, this.#numberInput(path));
  }

  /** @param {string} path */
  text(path) {
    return labelled(path, textInput({ required: false, "data-setting": path }));
  }

  /** @param {string} path */
  time(path) {
    return labelled(
      path,
      h("input", { type: "datetime-local", max: "9999-01-01T00:00", "data-setting": path }),
    );
  }

  /**
   * Builds a list whose hint explains the selected value.
   *
   * @param {string} path
   * @param {string[]} values
   */
  select(path, values) {
    const key = messageKey(path);
    const hint = h("span");
    const onchange = () => fill(hint, t(`${key}-${list.value}-hint`));
    const list = h(
      "select",
      { "data-setting": path, onchange },
      options(values, (value) => t(`${key}-${value}`)),
    );
    onchange();
    return field(t(key), list, hint);
  }

  /**
   * @param {string} path
   * @param {string} [value] What the checked box stands for, if the setting is not a boolean.
   */
  flag(path, value) {
    const key = messageKey(path);
    const checked = this.#schema(path).default === true;
    return choice({ "data-setting": path, checked, value }, t(key), t(`${key}-hint`));
  }

  /**
   * Builds a rate and a burst, each of which requires the other.
   *
   * @param {string} path
   */
  tokenBucket(path) {
    const paths = [`${path}.rate_per_s`, `${path}.burst`];
    const [rate, burst] = paths.map((part) => this.#numberInput(part));
    rate.oninput = () => (burst.required = rate.value !== "");
    burst.oninput = () => (rate.required = burst.value !== "");
    return [labelled(paths[0], rate), labelled(paths[1], burst)];
  }

  /** @param {string} path */
  #numberInput(path) {
    const value = this.#schema(path).default;
    return h("input", { type: "number", "data-setting": path, value, ...this.bounds(path) });
  }

  /** @param {string} path */
  #schema(path) {
    return this.#fields.find((candidate) => candidate.path === path)?.schema ?? {};
  }
}

/**
 * Returns the settings of a form as nested objects, without those left to their defaults.
 *
 * @param {HTMLFormElement} form
 */
export function readSettings(form) {
  /** @type {Record<string, unknown>} */
  const settings = {};
  for (const control of [...form.querySelectorAll("input"), ...form.querySelectorAll("select")]) {
    const value = valueOf(control);
    if (control.dataset.setting && value !== undefined) {
      assign(settings, control.dataset.setting.split("."), value);
    }
  }
  return settings;
}

/** @param {HTMLInputElement | HTMLSelectElement} control */
function valueOf(control) {
  if (control instanceof HTMLInputElement && control.type === "checkbox") {
    const isChanged = control.checked !== control.defaultChecked;
    return isChanged ? (control.getAttribute("value") ?? control.checked) : undefined;
  }
  if (control.value === "") {
    return undefined;
  }
  if (control.type === "datetime-local") {
    return new Date(control.value).toISOString();
  }
  return control.type === "number" ? Number(control.value) : control.value;
}

/**
 * @param {Record<string, unknown>} object
 * @param {string[]} path
 * @param {unknown} value
 */
function assign(object, [name, ...rest], value) {
  object[name] = rest.length > 0 ? assign({ ...(object[name] ?? {}) }, rest, value) : value;
  return object;
}

/**
 * @param {string} path
 * @param {HTMLElement} control
 */
function labelled(path, control) {
  return field(t(messageKey(path)), control, t(`${messageKey(path)}-hint`));
}

/** @param {string} path */
function messageKey(path) {
  return path.replace(/[._]/g, "-");
}
