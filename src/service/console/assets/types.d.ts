// The types that the scripts' JSDoc comments share. This file is only checked, and never served.

/** What an element can contain. A string always becomes text, never markup. */
type Content = Node | string | false | undefined | Content[];
type Attributes = Record<string, string | number | boolean | undefined | ((event: Event) => void)>;
type Tone = "good" | "warning" | "bad" | "accent" | "neutral";

/** A page of the console, at `#/NAME/ID?QUERY`. */
interface Page {
  name: string;
  /** The name of the page whose navigation entry also stands for this one. */
  parent?: string;
  /** Returns the query with which the page polls the overview. */
  selection?(route: Route): Record<string, string | null>;
  render(context: PageContext): View;
}

interface Route {
  name: string;
  id: string;
  query: URLSearchParams;
}

interface PageContext extends Route {
  overview: Overview;
  /** Aborts when the user leaves the page. */
  signal: AbortSignal;
  /** Reads the overview again, bypassing the service's cache. */
  refresh(): Promise<void>;
}

interface View {
  content: Content;
  /** Receives every overview, including the first. */
  update?(overview: Overview): void;
}

interface Column<Item> {
  heading: string;
  cell(item: Item): Content;
  class?: "number" | "actions" | "wide";
}

// The parts of the REST API that the console uses. `/openapi.json` documents them.

interface Overview {
  read_at: string;
  items: ActivityOverview[];
  next?: string;
  alarms: Record<string, string>;
  servers: Record<string, string>;
}

interface ActivityOverview {
  activity: Activity;
  traffic: { orders_per_s: number; backlog?: number };
  oversold?: Record<string, number>;
}

interface Activity {
  id: string;
  name?: string;
  strategy: string;
  guard?: string;
  gate?: string;
  lock?: { scope?: string; ttl_ms: number; wait_ms: number };
  deduct?: string;
  batch_max: number;
  buckets?: number;
  limits?: boolean;
  rate_limits?: { per_user?: { rate_per_s: number }; per_sku?: { rate_per_s: number } };
  booking: "sync" | "async";
  state: "OPEN" | "PAUSED" | "CLOSED";
  phase: "SCHEDULED" | "OPEN" | "PAUSED" | "ENDED" | "CLOSED";
  opens_at: string;
  closes_at: string;
  units_per_user_max: number;
  skus: { sku: string; stock: number }[];
  available: { sku: string; units: number }[];
}

interface Strategy {
  name: string;
  method: string;
  on_failure: string;
  choose_it_for: string;
  available: boolean;
  missing?: string;
  options: string[];
  published?: {
    orders_per_s?: number;
    p99_ms?: number;
    process_outage_s?: number;
    node_outage_s?: number;
    conditions: PublishedConditions;
  };
}

interface PublishedConditions {
  database: string;
  replicated: boolean;
  round_trip_ms: number;
  batch_max: number;
  p99_buyers_per_s?: number;
  cores: number;
  processor: string;
  report: string;
}

interface SaleResults {
  activity: Activity;
  read_at: string;
  record: "full" | "partial" | "none";
  processes?: number;
  purchases?: { outcome: string; status: number; count: number; causes?: Record<string, number> }[];
  latency_ms?: { winners?: Distribution; losers?: Distribution };
  speed: {
    orders: number;
    peak_orders_per_s?: number;
    time_to_sell_out_s?: number;
    step_s: number;
    timeline: TimelinePoint[];
  };
  contention?: {
    lock_wait_ms?: Distribution;
    lock_hold_ms?: Distribution;
    batch_size?: Distribution;
    conflicts?: number;
    rejected_writes?: number;
  };
}

interface Distribution {
  count: number;
  p50: number;
  p99: number;
  max: number;
}

interface TimelinePoint {
  at: string;
  orders: number;
  refusals?: number;
}

interface Order {
  id: string;
  activity_id: string;
  user_id: string;
  status: "ACCEPTED" | "PENDING_PAYMENT" | "PAID" | "CLOSED" | "REJECTED";
  reason?: string;
  lines: { sku: string; quantity: number }[];
  created_at: string;
  closed_at?: string;
}

interface LedgerEntry {
  kind: string;
  sku: string;
  units: number;
  at?: string;
  order_id?: string;
  reason?: string;
}

interface Balance {
  sku: string;
  total: number;
  available: number;
  held: number;
}

interface Reconciliation {
  stock: Balance[];
  gate?: Record<string, number>;
  gate_error?: string;
  corrections: { kind: string; sku: string; was: number | null; became: number; at: string }[];
}

interface Refund {
  id: string;
  order_id: string;
  provider: string;
  provider_txn: string;
  created_at: string;
}

interface DeadLetter {
  id: string;
  order_id: string;
  payload: { type?: string };
  last_error: string | null;
}

// The parts of OpenAPI that the service's document uses.

interface OpenApi {
  info: { description: string };
  tags: { name: string; description: string }[];
  paths: Record<string, Record<string, Operation>>;
  components: { schemas: Record<string, Schema> };
}

interface Operation {
  operationId: string;
  summary: string;
  description: string;
  tags: string[];
  parameters?: Parameter[];
  requestBody?: Payload;
  responses: Record<string, Payload>;
}

interface Parameter {
  name: string;
  in: "path" | "query" | "header";
  required?: boolean;
  description?: string;
}

interface Payload {
  description: string;
  content?: Record<string, { schema: Schema }>;
}

interface Schema {
  $ref?: string;
  allOf?: Schema[];
  oneOf?: Schema[];
  type?: string | string[];
  format?: string;
  description?: string;
  properties?: Record<string, Schema>;
  required?: string[];
  items?: Schema;
  enum?: string[];
  default?: string | number | boolean;
  minimum?: number;
  maximum?: number;
}
