// Shows the periods of a sale side by side. Each change of its strategy's settings begins one.

import { strategyLabel } from "./activity-labels.js";
import { strategyConditions } from "./conditions.js";
import { h } from "./dom.js";
import { sideBySide } from "./side-by-side.js";
import { formatTime, paragraph, t } from "./text.js";

/**
 * @param {Period[]} periods
 * @param {SaleResults} results
 */
export function periodTable(periods, { activity, record }) {
  const subjects = periods.map(({ orders, peak_orders_per_s, ...period }, index) => ({
    ...period,
    number: index + 1,
    record,
    speed: { orders, peak_orders_per_s },
  }));
  const lacksEarlier = Date.parse(periods[0].began_at) > Date.parse(activity.opens_at);
  const hint = paragraph(
    t("periods-hint"),
    lacksEarlier && t("periods-truncated", { count: periods.length }),
  );
  return [
    h("h2", {}, t("periods")),
    h("p", { class: "muted" }, hint),
    sideBySide({
      title: t("periods"),
      corner: t("period"),
      subjects,
      conditions: strategyConditions(),
      heading: ({ number, began_at, ended_at }) => [
        h("strong", {}, t("period-number", { number })),
        h("small", {}, t("period-from", { time: formatTime(began_at) })),
        h(
          "small",
          {},
          ended_at ? t("period-until", { time: formatTime(ended_at) }) : t("period-current"),
        ),
      ],
      label: (period) => `${period.number} · ${strategyLabel(period)}`,
    }),
  ];
}
