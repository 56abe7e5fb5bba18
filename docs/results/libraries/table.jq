# Renders README.md from the reports of `flashlock verify`. $labels is the English catalogue.

def row: "| " + (map(tostring | gsub("(?<c>[|<\\[*`])"; "\\\(.c)")) | join(" | ")) + " |";
def table(headings; rows): (headings | row), (headings | map("---") | row), (rows | row), "";
def distinct: reduce .[] as $item ([]; if index([$item]) then . else . + [$item] end);
def number: if . == null then "–" else round end;

def fault_label: . as $id | $labels | capture("\nfault-\($id) = (?<text>.*)").text;
def name: "\(.library.name) (\(.backend))";
def reasons($verdict): [.checks[] | select(.verdict == $verdict).reason] | unique | join(", ");

def result:
  if .outcome == "held" then "no defect"
  elif .outcome == "violated" then "defect: " + reasons("defect")
  else "inconclusive" end;

def dash: if . == "" then "–" else . end;
def untested: .untested + [.checks[] | select(.verdict == "untested").check] | join(", ") | dash;

def cell($fault):
  {safe: "✓", "lease-limit": "L", "server-limit": "S", unexplained: "✗", inconclusive: "?", untested: "not tested"} as $marks
  | [.faults[] | select(.fault == $fault) | $marks[.verdict]]
  | if . == [] then "–" else join(" / ") end;

def matrix:
  . as $runs
  | table(["Fault"] + map(name);
      ([.[].faults[].fault] | distinct[]) as $fault | [($fault | fault_label), ($runs[] | cell($fault))]);

def server: .environment[.backend] | .redis_version // .zk_version // .etcdserver // .server_version | split("[- ,]"; "")[0];

"# Lock libraries under faults\n",
"`make results-libraries` generates this page and [results.json](results.json) from one run of",
"[`flashlock verify`](../../verify.md) per library.",
(.[0].environment.machine | "The machine had \(.cores) cores (\(.cpu)).\n"),

"## Verdicts and settings\n",
"Each defect is [reproduced without flashlock](defects.md). Settings that are not listed have their defaults. Faults of",
"servers and clocks use a lease of 6,000 ms.\n",
table(["Library", "Version", "Result", "Limits", "Not tested", "Server", "Lease (ms)", "Renewal", "Tokens issued by", "Settings"];
  .[] | [name, .library.version, result, (reasons("limit") | dash), untested, server, .lease_ms,
    (if .library.capabilities.renewal then "yes" else "no" end), .tokens_issued_by, .library.settings]),

"## Faults\n",
"Each cell shows the sale without / with a fence. ✓: nothing was oversold. L: oversold, as a limit of leases.",
"S: oversold, because the server lost the lock. ✗: oversold unexpectedly. ?: inconclusive. –: does not apply.\n",
(map(select(.backend == "redis")) | matrix),
(map(select(.backend == "redlock")) | matrix),
(map(select(.backend | startswith("red") | not)) | matrix),

"## Stalls and throughput\n",
"Each rate is one second of acquisitions through the pipe, with two round trips each and little warm-up. The eight",
"clients share one lock, and hold it for 1 to 2 ms. Use the [lock benchmark](../../benchmarks.md) to compare speed.\n",
table(["Library", "Stall after a crash (ms)", "After a lost reply (ms)", "1 client (/s)", "8 clients (/s)",
    "Longest wait (ms)", "Pipe round trip (µs)"];
  .[] | [name, (.stall_after_crash_ms, .stall_after_lost_reply_ms,
    (.performance | .uncontended_per_s, .contended_per_s, .longest_wait_ms, .pipe_round_trip_us) | number)])
