// The payments that must be returned to their payers.

import { request, withQuery } from "./api.js";
import { Superseded } from "./attempts.js";
import { confirmAction } from "./dialog.js";
import { formatTime, t } from "./text.js";
import { button, card, emptyState, idLink, pagedTable, pageHeader } from "./widgets.js";

const PAGE_SIZE_MAX = "1000";

/** @type {Page} */
export const refundsPage = {
  name: "refunds",
  render() {
    const empty = emptyState(t("refunds-empty"), t("refunds-empty-hint"));
    const list = pagedTable({ path: "v1/refunds", columns, empty });
    return { content: [pageHeader(t("page-refunds"), t("refunds-hint")), card("", list)] };
  },
};

/**
 * @param {() => void} reload
 * @returns {Column<Refund>[]}
 */
function columns(reload) {
  return [
    { heading: t("order"), cell: ({ order_id }) => idLink("orders", order_id) },
    { heading: t("provider"), cell: ({ provider }) => provider },
    { heading: t("transaction"), cell: ({ provider_txn }) => provider_txn },
    { heading: t("paid-at"), cell: ({ created_at }) => formatTime(created_at) },
    {
      heading: t("actions"),
      class: "actions",
      cell: (refund) => button(t("finish-refund"), () => finish(refund, reload)),
    },
  ];
}

/**
 * @param {Refund} refund
 * @param {() => void} onDone
 */
function finish({ id, provider, provider_txn }, onDone) {
  confirmAction({
    title: t("finish-refund"),
    explanation: t("finish-refund-hint", { provider, transaction: provider_txn }),
    async run() {
      if (!(await isDue(id))) {
        throw new Superseded(t("finish-refund-superseded", { transaction: provider_txn }));
      }
      await request("POST", `v1/refunds/${id}/done`);
      return t("finish-refund-done");
    },
    onDone,
  });
}

/**
 * The API accepts a repeated request, but an operator needs to know that a colleague may have
 * returned the same money.
 *
 * @param {string} id
 */
async function isDue(id) {
  /** @type {string | undefined} */
  let cursor;
  do {
    /** @type {{ items: Refund[], next?: string }} */
    const page = await request("GET", withQuery("v1/refunds", { limit: PAGE_SIZE_MAX, cursor }));
    if (page.items.some((refund) => refund.id === id)) {
      return true;
    }
    cursor = page.next;
  } while (cursor);
  return false;
}
