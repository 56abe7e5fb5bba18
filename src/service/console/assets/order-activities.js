// Names the activity of an order, wherever the orders of several activities are listed.

import { activityLabel, activityLink } from "./activity-labels.js";
import { request } from "./api.js";
import { formatDate, t } from "./text.js";
import { definitions, idLink, shortOrderId } from "./widgets.js";

/** The activities of some orders. One that could not be read is shown by its id. */
export class OrderActivities {
  #activities;

  /** @param {Map<string, Activity | undefined>} activities */
  constructor(activities) {
    this.#activities = activities;
  }

  /** @param {string[]} orderIds */
  static async read(orderIds) {
    const ids = [...new Set(orderIds.map(activityIdOf))];
    /** @type {(Activity | undefined)[]} */
    const activities = await Promise.all(
      ids.map((id) => request("GET", `v1/activities/${id}`).catch(() => undefined)),
    );
    return new OrderActivities(new Map(ids.map((id, index) => [id, activities[index]])));
  }

  /** @param {string} orderId */
  link(orderId) {
    const id = activityIdOf(orderId);
    const activity = this.#activities.get(id);
    return activity
      ? activityLink(activity, formatDate(activity.opens_at))
      : idLink("activity", id);
  }

  /**
   * Identifies the order to which a dialog applies.
   *
   * @param {string} orderId
   * @param {Record<string, Content>} [details]
   */
  facts(orderId, details) {
    const id = activityIdOf(orderId);
    const activity = this.#activities.get(id);
    return definitions("facts", {
      [t("activity")]: activity ? activityLabel(activity) : id,
      [t("order")]: shortOrderId(orderId),
      ...details,
    });
  }
}

/** @param {string} orderId */
function activityIdOf(orderId) {
  return orderId.split(".")[0];
}
