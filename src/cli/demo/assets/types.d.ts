// The JSON of the demo's routes. This file is only checked, and never served.

type Localized = Record<"en" | "zh", string>;

interface Menu {
  database: string;
  strategies: string[];
  strategies_max: number;
  stock: { start: number; end: number };
  scenarios: { name: string; lock: string; guard: string; fault: Localized }[];
  incidents: { name: string; failure: Localized; missing: string[] }[];
}

interface Job {
  strategies?: string[];
  stock?: number;
  scenarios?: string[];
  name?: string;
}

interface Run {
  job: Job;
  state: "running" | "finished" | "failed";
  error?: string;
  excerpts?: Excerpt[];
  standings: { lanes: Lane[]; chart: Localized } | null;
}

interface Lane {
  name: string;
  activity: string;
  stock: number;
  available: number;
  live_orders: number;
  orders_per_s: number;
  verdict: "ok" | "not_tried" | "unknown" | "violated" | null;
}

interface Excerpt {
  title: Localized;
  verdict: Entry | null;
  note: Localized;
  chart: Localized | null;
  headings: Localized[];
  rows: Entry[][];
  command: string | null;
}

interface Entry {
  text: Localized;
  status: "good" | "unknown" | "bad" | null;
}

/** One kind of run: its form and the presentation of its results. */
interface Experiment {
  kind: "race" | "fault" | "incident";
  /** Returns why the installed servers cannot run it, if that is so. */
  obstacle?(menu: Menu): Content;
  /** Builds the form's fields, with the choices of the previous run. */
  fields(menu: Menu, previous: Job): Content;
  job(data: FormData, menu: Menu): Job;
  results(run: Run): Content;
}
