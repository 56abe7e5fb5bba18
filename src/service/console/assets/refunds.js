// The payments that must be returned to their payers.

import { request } from "./api.js";
import { confirmAction } from "./dialog.js";
import { formatTime, t } from "./text.js";
import { button, card, emptyState, idLink, pagedTable, pageHeader } from "./widgets.js";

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
      await request("POST", `v1/refunds/${id}/done`);
      return t("finish-refund-done");
    },
    onDone,
  });
}
