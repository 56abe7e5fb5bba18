# Renders README.md from the reports of `flashlock verify`. $labels is the English catalogue, and
# $known holds the track record.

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

def server: .environment | del(.machine)[] | .redis_version // .zk_version // .etcdserver // .server_version // .version | split("[- ,]"; "")[0];

def defects: [.findings[] | select(.verdict == "defect").reason] | unique;
def is_reproduced: .reproduction | startswith("Reproduced");
def version: .version + (if .argument == "safe-update" then " with `safeUpdate`" else "" end);

def affected_verdict:
  if .is_tried | not then "not tried"
  elif is_reproduced | not then "the defect does not reproduce"
  elif .outcome == "violated" then "caught: " + (defects | join(", "))
  elif .outcome == "held" then "**missed**"
  else "**inconclusive**" end;

def fixed_verdict:
  if . == null then "–"
  elif .is_tried | not then "not tried"
  elif is_reproduced then "**not fixed**"
  elif .outcome == "violated" then "other defects: " + (defects | join(", "))
  elif .outcome == "held" then "no defect"
  else "inconclusive" end;

def track_record:
  ($known[0] | map(select(.affected | .is_tried and is_reproduced))) as $counted
  | ($counted | map(select(.affected.outcome == "violated")) | length) as $caught
  | "`verify` catches \($caught) of these \($counted | length) defects, which come from trackers, changelogs and our own trials. The checks were",
    "written with this list in hand, so it shows what they cover, and not the odds of finding an unknown defect.",
    "Each one is [reproduced without flashlock](defects.md), and traced in the library's source.\n",
    "The affected version runs the check in the last column, and the fixed version runs all checks. To repeat a row:\n",
    "```sh",
    "flashlock verify --backend BACKEND --only CHECK -- $(examples/adapters/build.sh ADAPTER VERSION) [ARGUMENT]",
    "```\n",
    "| Library | Defect | Affected | Verdict | Fixed in | Verdict | Backend, check, adapter and argument |",
    "| --- | --- | --- | --- | --- | --- | --- |",
    ($known[0][] | [
      .library, .defect + (if .reference then " (\(.reference))" else "" end),
      (.affected | version, affected_verdict), (.fixed | (if . then version else "–" end), fixed_verdict),
      "`\([.backend, .check, .adapter, .affected.argument // empty] | join(" "))`"
    ] | "| " + join(" | ") + " |"),
    "";

"# Lock libraries under faults\n",
"`make results-libraries` generates this page, [results.json](results.json) and [track-record.json](track-record.json) from one run of",
"[`flashlock verify`](../../verify.md) per library.",
(.[0].environment.machine | "The machine had \(.cores) cores (\(.cpu)).\n"),

"## Track record\n",
track_record,

"## Current releases\n",
"Each [defect](../../verify.md#defects-and-limits) is [reproduced without flashlock](defects.md). Settings that are not listed have their defaults. Faults of",
"servers and clocks use a lease of 6,000 ms.\n",
table(["Library", "Version", "Result", "Limits", "Not tested", "Server", "Lease (ms)", "Renewal", "Tokens issued by", "Settings"];
  .[] | [name, .library.version, result, (reasons("limit") | dash), untested, server, .lease_ms,
    (if .library.capabilities.renewal then "yes" else "no" end), .tokens_issued_by, .library.settings]),

"## Faults\n",
"Each cell shows the sale without / with a fence. ✓: nothing was oversold. L: oversold, as a limit of leases.",
"S: oversold, because the server lost the lock. ✗: oversold unexpectedly. ?: inconclusive. –: does not apply.\n",
(map(select(.backend == "redis")) | matrix),
(map(select(.backend | startswith("redis-"))) | matrix),
(map(select(.backend == "redlock")) | matrix),
(map(select(.backend | startswith("red") | not)) | matrix),

"## Stalls and throughput\n",
"Each rate is one second of acquisitions through the pipe, with two round trips each and little warm-up. The eight",
"clients share one lock, and hold it for 1 to 2 ms. Use the [lock benchmark](../../benchmarks.md) to compare speed.\n",
table(["Library", "Stall after a crash (ms)", "After a lost reply (ms)", "1 client (/s)", "8 clients (/s)",
    "Longest wait (ms)", "Pipe round trip (µs)"];
  .[] | [name, (.stall_after_crash_ms, .stall_after_lost_reply_ms,
    (.performance | .uncontended_per_s, .contended_per_s, .longest_wait_ms, .pipe_round_trip_us) | number)])
