# Renders README.md from the reports of `flashlock verify`. $labels is the English catalogue, and
# $known holds known-defects.json, and $records their results.

def row: "| " + (map(tostring | gsub("(?<c>[|<\\[*`])"; "\\\(.c)")) | join(" | ")) + " |";
def table(headings; rows): (headings | row), (headings | map("---") | row), (rows | row), "";
def distinct: reduce .[] as $item ([]; if index([$item]) then . else . + [$item] end);
def number: if . == null then "–" else round end;

def fault_label: . as $id | $labels | capture("\nfault-\($id) = (?<text>.*)").text;
def name: "\(.library.name) (\(.backend))";
def reasons($verdict): [.checks[] | select(.verdict == $verdict).reason] | unique | join(", ");

def result:
  .library.name as $name
  | if .outcome == "held" and any($known[0][]; .library == $name and .affected.argument and (.fixed | not))
  then "no defect with these settings, but an unfixed one with others: see the track record"
  elif .outcome == "held" then "no defect"
  elif .outcome == "violated" then "defect: " + reasons("defect")
  else "inconclusive" end;

def dash: if . == "" then "–" else . end;
# A check has a result per command, so it may have been tested at the others.
def untested:
  [.checks[] | select(.verdict != "untested").check] as $tested
  | [.checks[] | select(.verdict == "untested")
    | if .command and (.check | IN($tested[])) then "\(.check) at command \(.command) of \(.operation)" else .check end] as $gaps
  | .untested + $gaps | distinct | join(", ") | dash;

def cell($fault):
  {safe: "✓", "lease-limit": "L", "server-limit": "S", unexplained: "✗", inconclusive: "?", untested: "not tested"} as $marks
  | [.faults[] | select(.fault == $fault) | $marks[.verdict]]
  | if . == [] then "–" else join(" / ") end;

def matrix:
  . as $runs
  | table(["Fault"] + map(name);
      ([.[].faults[].fault] | distinct[]) as $fault | [($fault | fault_label), ($runs[] | cell($fault))]);

def server: .environment | del(.machine)[] | .valkey_version // .redis_version // .zk_version // .etcdserver // .server_version // .version | split("[- ,]"; "")[0];

def is_reproduced: .reproduction | startswith("Reproduced");
def version:
  .version + (if .argument == "safe-update" then " with `safeUpdate`" elif .is_control then " (a later release)" else "" end);
def kinds: map(split(":")[0]) | unique | join(", ");

# The findings of a version that are the defect itself. The entry's `finding` is their name. As with `--accept`,
# a name without a trigger matches every trigger, which suits a race that several sequences can provoke.
def own($version): .finding as $own | [.[$version].defects[]? | select($own == (., split(":")[0]))];
def counts: .affected | .is_tried and is_reproduced;
def is_caught: own("affected") != [] and own("fixed") == [];

def affected_verdict:
  if .affected.is_tried | not then "not tried"
  elif counts | not then "the defect does not reproduce"
  elif is_caught then "caught: `\(own("affected")[0])`"
  elif .affected.outcome | IN("held", "violated") then "**missed**"
  else "**missed**; inconclusive" end;

def fixed_verdict:
  if . == null then "–"
  elif .is_tried | not then "not tried"
  elif is_reproduced then "**not fixed**"
  elif .outcome == "violated" then "other findings"
  elif .outcome == "held" then "no defect"
  else "inconclusive" end;

def score(is_found): map(select(counts)) | "\(map(select(is_found)) | length) of \(length)";

def defect_table:
  "| Library | Defect | Affected | First attempt | Verdict | Fixed in | Verdict | Backend, adapter and argument |",
  "| --- | --- | --- | --- | --- | --- | --- | --- |",
  (.[] | [
    .library, .defect + (if .reference then " (\(.reference))" else "" end),
    (.affected | version), .first_attempt // "–", affected_verdict,
    (.fixed | (if . then version else "–" end), fixed_verdict),
    "`\([.backend, .adapter, .affected.argument // empty] | join(" "))`"
  ] | "| " + join(" | ") + " |"),
  "";

# The first attempts that known-defects.json does not list.
def unlisted: {tried: 8, caught: 1};

def track_record:
  ($records[0] | INDEX(.id)) as $results
  | $known[0] | map(. * ($results[.id] // {}))
  | map(select(.unseen)) as $unseen
  | map(select(.first_attempt and counts)) as $attempts
  | "**On first attempts, `verify` caught \(($attempts | map(select(.first_attempt == "caught")) | length) + unlisted.caught) of \(($attempts | length) + unlisted.tried) defects that it had never been shown.**",
    "The tables list \($attempts | length) of them. The other \(unlisted.tried), of which it caught \(unlisted.caught), are scored on a busy machine, mostly without the sales, and none of them",
    "breaks mutual exclusion. That score estimates",
    "the odds of finding an unknown defect. With one default run each, it catches \(score(is_caught)) defects on this page, but we knew most of those when we wrote it.",
    "Some are races, so another run can score differently.\n",
    "Each one is [reproduced without flashlock](defects.md), and traced in the library's source. It counts as caught only if the run shows",
    "that defect's own timeline, and the fixed version's run does not. A run is inconclusive if its time limit ended it, as on a busy",
    "machine, which can also make it miss a defect of a Java library. *Other findings* count as defects only where the defects page reproduces them. To repeat a row:\n",
    "```sh",
    "flashlock verify --backend BACKEND -- $(examples/adapters/build.sh ADAPTER VERSION) [ARGUMENT]",
    "```\n",
    "### Unseen defects\n",
    "Each was chosen from a tracker or changelog before its first run. Only that first attempt is an independent test.\n",
    ($unseen | defect_table),
    "### Defects that we knew\n",
    "A first attempt here is without exploration. The checks were written for the other rows.\n",
    (map(select(.unseen | not)) | defect_table);

def findings: if .outcome == "violated" then "defect: " + (.defects | kinds) elif .outcome == "held" then "no defect" else "inconclusive" end;

def on_newest_servers:
  INDEX(.id) as $runs
  | [["redis", "Redis"], ["valkey", "Valkey"]] as $products
  | table(["Library", "Version"] + [$products[] as [$id, $title] | "\($title) \(first(.[] | select(.id | startswith($id + "/")) | server) // "")"];
      .[] | select($runs["redis/" + .id] or $runs["valkey/" + .id])
      | [name, ($runs["redis/" + .id] // $runs["valkey/" + .id]).library.version, ($products[][0] as $product | $runs["\($product)/\(.id)"] | if . then findings else "not run" end)]);

. as $all | map(select(.id | contains("/") | not)) |

"# Lock libraries under faults\n",
"`make results-libraries` generates this page, [results.json](results.json) and [track-record.json](track-record.json) from the latest run of",
"[`flashlock verify`](../../tools/verify-reference.md) per library.",
($all | map(.environment.machine | "\(.cores) cores (\(.cpu))") | unique
  | "The runs had \(join(" or ")). Both files record the load at the start of each run.\n"),

"## Track record\n",
track_record,

"## Current releases\n",
"Each row is one run, with the calls that its adapter makes. [The defects page](defects.md) explains these [defects](../../tools/verify-reference.md#defects-and-limits), and reproduces",
"each without flashlock. For [Redisson](defects.md#redisson), it also has a defect in another call of `RFencedLock`, and a race that a run can miss.",
"Settings that are not listed have their defaults. Faults of servers and clocks use a lease of 6,000 ms.\n",
table(["Library", "Version", "Result", "Limits", "Not tested", "Server", "Lease (ms)", "Renewal", "Tokens issued by", "Settings"];
  .[] | [name, .library.version, result, (reasons("limit") | dash), untested, server, .lease_ms,
    (if .library.capabilities.renewal then "yes" else "no" end), .tokens_issued_by, .library.settings]),

"## The newest Redis and Valkey\n",
"Each cell is a run of the checks and the exploration, with `--server` naming the newest build of conda-forge.",
"Exploration is partly random, and [a race](defects.md#redisson) shows in only some runs, so two cells can differ although the servers do not.\n",
($all | on_newest_servers),

"## Faults\n",
"Each cell shows the sale without / with a fence. **The fence is [ours](../../fencing.md#flashlocks-fencing)**, and the library provides at most its token. ✓: nothing was oversold. L: oversold, as a limit of leases.",
"S: oversold, because the server lost the lock. ✗: oversold unexpectedly. ?: inconclusive. –: does not apply.\n",
(map(select(.backend == "redis")) | matrix),
(map(select(.backend | startswith("redis-"))) | matrix),
(map(select(.backend == "redlock")) | matrix),
(map(select(.backend | startswith("red") | not)) | matrix),

"## Stalls and throughput\n",
"Each rate is one second of acquisitions through the pipe, with two round trips each and little warm-up. The eight",
"clients share one lock, and hold it for 1 to 2 ms. Use [the comparison of libraries](../../comparison.md#lock-libraries) to compare speed.\n",
table(["Library", "Stall after a crash (ms)", "After a lost reply (ms)", "1 client (/s)", "8 clients (/s)",
    "Longest wait (ms)", "Pipe round trip (µs)"];
  .[] | [name, (.stall_after_crash_ms, .stall_after_lost_reply_ms,
    (.performance | .uncontended_per_s, .contended_per_s, .longest_wait_ms, .pipe_round_trip_us) | number)])
