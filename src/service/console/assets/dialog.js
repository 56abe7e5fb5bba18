// Runs an operator's actions, with or without confirmation, and reports their results.

import { Superseded } from "./attempts.js";
import { fill, h } from "./dom.js";
import { form, submitButton } from "./form.js";
import { t } from "./text.js";
import { button, errorNotice, notice } from "./widgets.js";

const TOAST_MS = 6000;

/** The live region that announces results. */
export const toasts = h("div", { class: "toasts", role: "status" });

/** @param {HTMLElement} message */
export function toast(message) {
  fill(toasts, message);
  setTimeout(() => message.remove(), TOAST_MS);
}

/**
 * Runs an action that needs no confirmation.
 *
 * @param {() => Promise<unknown>} run
 * @param {string} success
 * @param {() => void} onDone
 */
export async function perform(run, success, onDone) {
  try {
    await run();
    toast(notice("accent", success));
  } catch (error) {
    toast(errorNotice(error));
  }
  onDone();
}

/**
 * Opens a modal dialog that confirms an action. After an error, it stays open for a retry. If the
 * action is `Superseded`, it says what exists instead.
 *
 * @param {object} action
 * @param {string} action.title Also the label of the button that confirms.
 * @param {string} action.explanation
 * @param {Content} [action.subject] Identifies what the action applies to.
 * @param {Content} [action.fields]
 * @param {"primary" | "danger"} [action.kind]
 * @param {(data: FormData) => Promise<string>} action.run Returns the message to show.
 * @param {() => void} action.onDone Runs after any attempt that may have changed or revealed something.
 */
export function confirmAction({ title, explanation, subject, fields, kind, run, onDone }) {
  const dialog = h("dialog", { "aria-label": title, onclose });
  const buttons = [button(t("back"), () => dialog.close()), submitButton(title, kind)];
  let hasFailed = false;

  function onclose() {
    dialog.remove();
    // A request whose response was lost may have taken effect.
    if (hasFailed) {
      onDone();
    }
  }

  /** @param {FormData} data */
  async function submit(data) {
    hasFailed = false;
    try {
      const success = await run(data);
      dialog.close();
      toast(notice("accent", success));
      onDone();
    } catch (error) {
      hasFailed = true;
      if (!dialog.open) {
        toast(errorNotice(error));
        onDone();
      } else if (error instanceof Superseded) {
        showExisting(error);
      } else {
        throw error;
      }
    }
  }

  /** @param {Superseded} superseded */
  function showExisting({ title: heading, message }) {
    const dismiss = button(t("dismiss"), () => dialog.close(), "primary");
    fill(
      dialog,
      h("h2", {}, title),
      h("div", { role: "alert" }, notice("warning", heading, message)),
      h("div", { class: "buttons" }, dismiss),
    );
    dismiss.focus();
  }

  fill(dialog, h("h2", {}, title), h("p", {}, explanation), subject, form(fields, buttons, submit));
  fill(toasts);
  document.body.append(dialog);
  dialog.showModal();
}
