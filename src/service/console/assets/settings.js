// The controls for an activity's optional settings, each named by its JSON path.

import { fill, h } from "./dom.js";
import { choice, field, options, textInput } from "./form.js";
import { fieldsOf, typeOf } from "./schema.js";
import { formatValue, t } from "./text.js";

/** @typedef {HTMLInputElement | HTMLSelectElement} Control */

/** Builds controls with the defaults and bounds of the OpenAPI document. */
export class Settings {
  #fields;
  #activity;

  /**
   * @param {OpenApi} api
   * @param {Activity} [activity] The activity to change, with whose values the controls start.
   */
  constructor(api, activity) {
    this.#activity = activity;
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
   * Builds a list whose hint explains the selected value. The first value is the default.
   *
   * @param {string} path
   * @param {string[]} values
   */
  select(path, values) {
    const key = settingKey(path);
    const hint = h("span");
    const onchange = () => fill(hint, t(`${key}-${list.value}-hint`));
    const list = h(
      "select",
      { "data-setting": path, onchange },
      options(values, (value) => t(`${key}-${value}`)),
    );
    list.selectedIndex = Math.max(0, values.indexOf(String(this.#current(path))));
    onchange();
    return field(t(key), list, hint);
  }

  /**
   * @param {string} path
   * @param {string} [value] What the checked box stands for, if the setting is not a boolean.
   */
  flag(path, value) {
    const key = settingKey(path);
    const checked = Boolean(this.#current(path) ?? this.#schema(path).default);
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

  /**
   * Returns the settings of a form as nested objects. Empty ones are left out.
   *
   * @param {HTMLFormElement} form
   */
  read(form) {
    /** @type {Record<string, unknown>} */
    const settings = {};
    for (const { path, control } of controlsIn(form)) {
      // A new activity has no value that turns a gate off, but a change must state it.
      const isImplied = !this.#activity && isCheckbox(control) && this.#isDefault(path, control);
      if (control.value !== "" && !isImplied) {
        assign(settings, path.split("."), valueOf(control));
      }
    }
    return settings;
  }

  /**
   * Describes each setting within an element whose value is not the default.
   *
   * @param {HTMLElement} element
   */
  describeChoices(element) {
    return controlsIn(element)
      .filter(({ path, control }) => !this.#isDefault(path, control))
      .map(({ path, control }) =>
        t("labelled-value", { label: t(settingKey(path)), value: textOf(control) }),
      );
  }

  /**
   * @param {string} path
   * @param {Control} control
   */
  #isDefault(path, control) {
    if (control instanceof HTMLSelectElement) {
      return control.selectedIndex === 0;
    }
    const standard = this.#schema(path).default;
    if (isCheckbox(control)) {
      return control.checked === Boolean(standard);
    }
    return control.value === "" || valueOf(control) === standard;
  }

  /** @param {string} path */
  #numberInput(path) {
    const current = this.#current(path);
    return h("input", {
      type: "number",
      "data-setting": path,
      value: String(current ?? this.#schema(path).default ?? ""),
      // The API would keep the current value, and not restore the default.
      required: current !== undefined,
      ...this.bounds(path),
    });
  }

  /** @param {string} path */
  #current(path) {
    /** @type {unknown} */
    let value = this.#activity;
    for (const name of path.split(".")) {
      value = value instanceof Object ? Reflect.get(value, name) : undefined;
    }
    return value;
  }

  /** @param {string} path */
  #schema(path) {
    return this.#fields.find((candidate) => candidate.path === path)?.schema ?? {};
  }
}

/** @param {HTMLElement} element */
function controlsIn(element) {
  return [...element.querySelectorAll("input"), ...element.querySelectorAll("select")].flatMap(
    (control) => (control.dataset.setting ? [{ path: control.dataset.setting, control }] : []),
  );
}

/**
 * @param {Control} control
 * @returns {control is HTMLInputElement & { type: "checkbox" }}
 */
function isCheckbox(control) {
  return control.type === "checkbox";
}

/** @param {Control} control */
function valueOf(control) {
  if (isCheckbox(control)) {
    if (!control.hasAttribute("value")) {
      return control.checked;
    }
    return control.checked ? control.value : "none";
  }
  if (control.type === "datetime-local") {
    return new Date(control.value).toISOString();
  }
  return control.type === "number" ? Number(control.value) : control.value;
}

/** @param {Control} control */
function textOf(control) {
  if (control instanceof HTMLSelectElement) {
    return control.selectedOptions[0].text;
  }
  if (isCheckbox(control)) {
    return control.checked ? t("yes") : t("no");
  }
  return formatValue(control.type === "number" ? control.valueAsNumber : control.value);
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
  return field(t(settingKey(path)), control, t(`${settingKey(path)}-hint`));
}

/**
 * Returns the key of a setting's label.
 *
 * @param {string} path
 */
export function settingKey(path) {
  return path.replace(/[._]/g, "-");
}
