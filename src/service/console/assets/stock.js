// The records of an activity's stock: its ledger and its reconciliation.

import { request } from "./api.js";
import { confirmAction } from "./dialog.js";
import { h } from "./dom.js";
import { reasonLabel } from "./order-labels.js";
import { formatNumber, formatTime, MISSING, t } from "./text.js";
import {
  badge,
  button,
  deferred,
  emptyState,
  idLink,
  notice,
  pagedTable,
  refreshControls,
  table,
} from "./widgets.js";

/** @param {string} path The path of the activity. */
export function ledger(path) {
  return pagedTable({
    path: `${path}/ledger`,
    columns: ledgerColumns,
    empty: emptyState(t("list-end"), ""),
  });
}

/** @returns {Column<LedgerEntry>[]} */
function ledgerColumns() {
  return [
    {
      heading: t("change"),
      cell: ({ kind, reason }) => [
        t(`ledger-${kind}`),
        reason && h("small", {}, reasonLabel(reason)),
      ],
    },
    { heading: t("sku"), cell: ({ sku }) => sku },
    {
      heading: t("units"),
      class: "number",
      cell: ({ units }) => (units > 0 ? "+" : "") + formatNumber(units),
    },
    {
      heading: t("order"),
      cell: ({ order_id }) => (order_id ? idLink("orders", order_id) : MISSING),
    },
    { heading: t("time"), class: "wide", cell: ({ at }) => formatTime(at) },
  ];
}

/** @param {string} path The path of the activity. */
export function reconciliation(path) {
  return deferred(async (reload) => {
    /** @type {Reconciliation} */
    const report = await request("GET", `${path}/reconciliation`);
    return [
      h("p", { class: "muted" }, t("reconciliation-hint")),
      report.gate_error && notice("warning", t("gate-error"), report.gate_error),
      balances(report),
      report.corrections.length > 0 && [h("h3", {}, t("corrections")), corrections(report)],
      h(
        "div",
        { class: "buttons footer" },
        refreshControls(reload),
        button(t("reconcile"), () => reconcile(path, reload)),
      ),
    ];
  });
}

/** @param {Reconciliation} report */
function balances({ stock, gate }) {
  return table(stock, [
    { heading: t("sku"), cell: ({ sku }) => sku },
    { heading: t("status"), cell: balanceBadge },
    { heading: t("total"), class: "number", cell: ({ total }) => formatNumber(total) },
    { heading: t("held"), class: "number", cell: ({ held }) => formatNumber(held) },
    { heading: t("available"), class: "number", cell: ({ available }) => formatNumber(available) },
    { heading: t("in-redis"), class: "number", cell: ({ sku }) => formatNumber(gate?.[sku]) },
  ]);
}

/** @param {Balance} balance */
function balanceBadge({ total, held, available }) {
  if (held > total) {
    return badge("bad", t("oversold", { units: held - total }));
  }
  const units = Math.abs(total - held - available);
  return units === 0 ? badge("good", t("balanced")) : badge("warning", t("unbalanced", { units }));
}

/** @param {Reconciliation} report */
function corrections(report) {
  return table(report.corrections, [
    { heading: t("change"), cell: ({ kind }) => reasonLabel(kind) },
    { heading: t("sku"), cell: ({ sku }) => sku },
    {
      heading: t("units"),
      cell: ({ was, became }) => `${formatNumber(was)} → ${formatNumber(became)}`,
    },
    { heading: t("time"), cell: ({ at }) => formatTime(at) },
  ]);
}

/**
 * @param {string} path
 * @param {() => void} onDone
 */
function reconcile(path, onDone) {
  confirmAction({
    title: t("reconcile"),
    explanation: t("reconcile-hint"),
    async run() {
      await request("POST", `${path}/reconciliation`);
      return t("reconcile-done");
    },
    onDone,
  });
}
