// The events whose delivery is no longer retried.

import { isProblem, request } from "./api.js";
import { Superseded } from "./attempts.js";
import { confirmAction } from "./dialog.js";
import { fill, h } from "./dom.js";
import { OrderActivities } from "./order-activities.js";
import { MISSING, t } from "./text.js";
import { button, card, codeBlock, emptyState, idLink, pagedTable, pageHeader } from "./widgets.js";

/** @type {Page} */
export const deadLettersPage = {
  name: "dead-letters",
  render() {
    const list = card("", firstPage());
    const action = button(t("replay-all"), () => replayAll(() => fill(list, firstPage())));
    return { content: [pageHeader(t("page-dead-letters"), t("dead-letters-hint"), action), list] };
  },
};

function firstPage() {
  const empty = emptyState(t("dead-letters-empty"), t("dead-letters-empty-hint"));
  return pagedTable({ path: "v1/outbox/dead", columns, empty });
}

/**
 * @param {() => void} reload
 * @param {DeadLetter[]} letters
 * @returns {Promise<Column<DeadLetter>[]>}
 */
async function columns(reload, letters) {
  const activities = await OrderActivities.read(letters.map(({ order_id }) => order_id));
  /** @param {DeadLetter} letter */
  const subject = ({ id, order_id, payload }) =>
    activities.facts(order_id, { [t("event")]: payload.type ?? id });
  return [
    { heading: t("event"), class: "wide", cell: eventDetails },
    { heading: t("order"), cell: ({ order_id }) => idLink("orders", order_id) },
    { heading: t("activity"), cell: ({ order_id }) => activities.link(order_id) },
    { heading: t("last-error"), cell: ({ last_error }) => last_error ?? MISSING },
    {
      heading: t("actions"),
      class: "actions",
      cell: (letter) => [
        button(t("replay"), () => replay(letter, subject(letter), reload)),
        button(t("discard"), () => discard(letter, subject(letter), reload)),
      ],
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
 * @param {Content} subject
 * @param {() => void} onDone
 */
function replay({ id }, subject, onDone) {
  confirmAction({
    title: t("replay"),
    explanation: t("replay-hint"),
    subject,
    async run() {
      await resolve(id, "replay");
      return t("replay-done");
    },
    onDone,
  });
}

/** @param {() => void} onDone */
function replayAll(onDone) {
  confirmAction({
    title: t("replay-all"),
    explanation: t("replay-all-hint"),
    async run() {
      /** @type {{ replayed: number }} */
      const { replayed } = await request("POST", "v1/outbox/dead/replay");
      return t("replay-all-done", { count: replayed });
    },
    onDone,
  });
}

/**
 * @param {DeadLetter} letter
 * @param {Content} subject
 * @param {() => void} onDone
 */
function discard({ id }, subject, onDone) {
  confirmAction({
    title: t("discard"),
    explanation: t("discard-hint"),
    subject,
    kind: "danger",
    async run() {
      await resolve(id, "discard");
      return t("discard-done");
    },
    onDone,
  });
}

/**
 * @param {string} id
 * @param {"replay" | "discard"} action
 */
async function resolve(id, action) {
  await request("POST", `v1/outbox/dead/${id}/${action}`).catch((error) => {
    throw isProblem(error, "not-found") ? new Superseded(t("dead-letter-superseded")) : error;
  });
}
