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

/** Undefined if it is unknown or does not apply. */
type Value = string | number | undefined;

interface Metric<Subject> {
  label: string;
  read: (subject: Subject) => Value;
  /** Whether the value lists SKUs, which users name. */
  namesSkus?: boolean;
}

interface MetricGroup<Subject> {
  title: string;
  metrics: Metric<Subject>[];
  needsRecord?: boolean;
  isMarked?: boolean;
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

/** The settings that can differ between the periods of a sale. */
interface StrategySettings {
  strategy: string;
  guard?: string;
  gate?: string;
  lock?: { scope?: string; ttl_ms: number; wait_ms: number; watchdog: boolean };
  batch_max: number;
  buckets?: number;
  booking: "sync" | "async";
}

interface Activity extends StrategySettings {
  id: string;
  name?: string;
  rehearsal?: true;
  deduct?: string;
  limits?: boolean;
  rate_limits?: { per_user?: Rate; per_sku?: Rate; shared?: boolean };
  state: "OPEN" | "PAUSED" | "CLOSED";
  phase: "SCHEDULED" | "OPEN" | "PAUSED" | "ENDED" | "CLOSED";
  opens_at: string;
  closes_at: string;
  pay_window_s: number;
  units_per_user_max: number;
  skus: SkuStock[];
  available: { sku: string; units: number }[];
}

interface SkuStock {
  sku: string;
  stock: number;
  units_per_user_max?: number;
}

interface Rate {
  rate_per_s: number;
  burst: number;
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
    batched: { orders_per_s: number; batch_max: number };
    orders_per_s: number;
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
  version: string;
  date?: string;
  report: string;
}

interface SaleResults extends Measurements {
  activity: Activity;
  read_at: string;
  processes?: number;
  speed: Speed & { step_s: number; timeline: TimelinePoint[] };
  periods?: Period[];
}

interface Period extends StrategySettings, Recorded {
  began_at: string;
  ended_at?: string;
  orders: number;
  peak_orders_per_s: number;
}

interface Speed {
  orders: number;
  peak_orders_per_s?: number;
  time_to_sell_out_s?: number;
  stock_at_sell_out?: number;
}

/** What was measured of a sale, or of one of its periods. */
interface Measurements extends Recorded {
  record: "full" | "partial" | "none";
  speed: Speed;
  orders?: {
    pending_payment: number;
    paid: number;
    expired: number;
    cancelled: number;
    refunded: number;
    sold_out?: number;
  };
}

/** What the processes have recorded of the purchases. */
interface Recorded {
  purchases?: { outcome: string; status: number; count: number; causes?: Record<string, number> }[];
  latency_ms?: { winners?: Distribution; losers?: Distribution };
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
  paid_at?: string;
  provider?: string;
  provider_txn?: string;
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
