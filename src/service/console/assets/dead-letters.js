// The events whose delivery is no longer retried.

import { request } from "./api.js";
import { confirmAction } from "./dialog.js";
import { h } from "./dom.js";
import { MISSING, t } from "./text.js";
import { button, card, codeBlock, emptyState, idLink, pagedTable, pageHeader } from "./widgets.js";

/** @type {Page} */
export const deadLettersPage = {
  name: "dead-letters",
  render() {
    const empty = emptyState(t("dead-letters-empty"), t("dead-letters-empty-hint"));
    const list = pagedTable({ path: "v1/outbox/dead", columns, empty });
    return {
      content: [pageHeader(t("page-dead-letters"), t("dead-letters-hint")), card("", list)],
    };
  },
};

/**
 * @param {() => void} reload
 * @returns {Column<DeadLetter>[]}
 */
function columns(reload) {
  return [
    { heading: t("event"), class: "wide", cell: eventDetails },
    { heading: t("order"), cell: ({ order_id }) => idLink("orders", order_id) },
    { heading: t("last-error"), cell: ({ last_error }) => last_error ?? MISSING },
    {
      heading: t("actions"),
      class: "actions",
      cell: (letter) => button(t("replay"), () => replay(letter, reload)),
    },
  ];
}

/** @param {DeadLetter} letter */
function eventDetails({ id, payload }) {
  return h(
    "details",
    {},
    h("summary", {}, payload.type ?? id),
    codeBlock(JSON.stringify(payload, null, 2)),
  );
}

/**
 * @param {DeadLetter} letter
 * @param {() => void} onDone
 */
function replay({ id }, onDone) {
  confirmAction({
    title: t("replay"),
    explanation: t("replay-hint"),
    async run() {
      await request("POST", `v1/outbox/dead/${id}/replay`);
      return t("replay-done");
    },
    onDone,
  });
}
