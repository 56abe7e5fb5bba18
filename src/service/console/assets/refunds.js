// The payments that must be returned to their payers.

import { findInList, request } from "./api.js";
import { Superseded } from "./attempts.js";
import { confirmAction } from "./dialog.js";
import { OrderActivities } from "./order-activities.js";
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
 * @param {Refund[]} refunds
 * @returns {Promise<Column<Refund>[]>}
 */
async function columns(reload, refunds) {
  const activities = await OrderActivities.read(refunds.map(({ order_id }) => order_id));
  return [
    { heading: t("order"), cell: ({ order_id }) => idLink("orders", order_id) },
    { heading: t("activity"), cell: ({ order_id }) => activities.link(order_id) },
    { heading: t("provider"), cell: ({ provider }) => provider },
    { heading: t("transaction"), cell: ({ provider_txn }) => provider_txn },
    { heading: t("paid-at"), cell: ({ created_at }) => formatTime(created_at) },
    {
      heading: t("actions"),
      class: "actions",
      cell: (refund) => button(t("finish-refund"), () => finish(refund, activities, reload)),
    },
  ];
}

/**
 * @param {Refund} refund
 * @param {OrderActivities} activities
 * @param {() => void} onDone
 */
function finish({ id, order_id, provider, provider_txn }, activities, onDone) {
  confirmAction({
    title: t("finish-refund"),
    explanation: t("finish-refund-hint", { provider, transaction: provider_txn }),
    subject: activities.facts(order_id),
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
  /** @param {Refund} refund */
  const matches = (refund) => refund.id === id;
  return (await findInList("v1/refunds", {}, matches)) !== undefined;
}
