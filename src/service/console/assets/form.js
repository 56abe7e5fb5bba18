// Form controls with labels, and forms that show the errors of their requests.

import { fill, h } from "./dom.js";
import { errorNotice } from "./widgets.js";

let controlCount = 0;

/**
 * Labels a control.
 *
 * @param {string} label
 * @param {HTMLElement} control
 * @param {Content} [hint]
 */
export function field(label, control, hint) {
  control.id = `control-${++controlCount}`;
  const hintId = `${control.id}-hint`;
  if (hint) {
    control.setAttribute("aria-describedby", hintId);
  }
  return h(
    "div",
    { class: "field" },
    h("label", { for: control.id }, label),
    control,
    hint && h("small", { id: hintId }, hint),
  );
}

/** @param {Attributes} attributes */
export function textInput(attributes = {}) {
  return h("input", { required: true, autocapitalize: "off", spellcheck: "false", ...attributes });
}

/** @param {Attributes} attributes */
export function numberInput(attributes = {}) {
  return h("input", { type: "number", required: true, min: 1, ...attributes });
}

/** Builds an input without a name, so that no form submission can put the token into a URL. */
export function tokenInput() {
  return h("input", { type: "password", pattern: "\\s*[!-~]+\\s*", autocomplete: "off" });
}

/**
 * @param {string[]} values
 * @param {(value: string) => string} label
 */
export function options(values, label = (value) => value) {
  return values.map((value) => h("option", { value }, label(value)));
}

/**
 * Builds a checkbox or a radio button inside its label.
 *
 * @param {Attributes} attributes
 * @param {Content} label
 * @param {Content} [hint]
 */
export function choice(attributes, label, hint) {
  return h(
    "label",
    { class: "choice" },
    h("input", { type: "checkbox", ...attributes }),
    h("span", {}, label, " ", hint && h("small", {}, hint)),
  );
}

/**
 * @param {string} legend
 * @param {Content} choices
 */
export function choiceGroup(legend, choices) {
  return h("fieldset", {}, h("legend", {}, legend), h("div", { class: "choices" }, choices));
}

/**
 * @param {string} label
 * @param {"primary" | "danger"} kind
 */
export function submitButton(label, kind = "primary") {
  return h("button", { class: kind }, label);
}

/**
 * Builds a form that ignores further submissions while one is in progress. It first trims its text
 * inputs, because a pasted id often has spaces around it, and would then be a different id.
 *
 * @param {Content} fields
 * @param {Content} buttons
 * @param {(data: FormData) => Promise<void> | void} submit
 */
export function form(fields, buttons, submit) {
  const errors = h("div", { role: "alert" });
  const element = h("form", { onsubmit }, fields, errors, h("div", { class: "buttons" }, buttons));

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (element.ariaBusy) {
      return;
    }
    for (const input of element.querySelectorAll("input")) {
      if (input.type === "text" || input.type === "search") {
        input.value = input.value.trim();
      }
    }
    if (!element.reportValidity()) {
      return;
    }
    element.ariaBusy = "true";
    fill(errors);
    try {
      await submit(new FormData(element));
    } catch (error) {
      fill(errors, errorNotice(error));
      errors.scrollIntoView({ block: "nearest" });
    } finally {
      element.ariaBusy = null;
    }
  }
  return element;
}
