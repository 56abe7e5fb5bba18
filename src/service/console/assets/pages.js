// The pages of the console, in the order of the navigation.

import { activitiesPage } from "./activities.js";
import { activityPage } from "./activity.js";
import { changeStrategyPage } from "./change-strategy.js";
import { comparisonPage } from "./comparison.js";
import { createPage } from "./create.js";
import { deadLettersPage } from "./dead-letters.js";
import { ordersPage } from "./orders.js";
import { refundsPage } from "./refunds.js";

export const PAGES = [
  activitiesPage,
  activityPage,
  changeStrategyPage,
  comparisonPage,
  createPage,
  ordersPage,
  refundsPage,
  deadLettersPage,
];
