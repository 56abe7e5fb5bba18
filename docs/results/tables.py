"""Writes the figures of the published reports into the tables of the results page and of both READMEs.

A table follows a line such as `<!-- figures: outages -->`. The page has its headings, its rows and their words, and
the last code span in a row's first cell names the row. This script fills in the columns that TABLES lists.
"""

import json
import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

RESULTS = Path(__file__).resolve().parent
PAGES = [RESULTS.parent / "results.md", *RESULTS.parents[1].glob("README*.md")]
MARKER = re.compile(r"<!-- figures: ([\w-]+) -->")

type Json = dict[str, Any]
type Column = Callable[[str], str]
"""Returns the cell of the row with this name."""


@cache
def report(name: str) -> Json:
    content: Json = json.loads((RESULTS / name / "report.json").read_text())
    return content


def number(value: float) -> str:
    """Rounds as the reports do."""
    if value >= 99.95 or value.is_integer():
        return f"{value:,.0f}"
    return f"{value:.1f}" if value >= 9.995 else f"{value:.2f}"


def figure(row: Json, metric: str) -> float | None:
    value: float | None = row["figures"][metric]["value"]
    return value


def named(run: str, array: str, name: str) -> Json | None:
    rows: list[Json] = report(run)[array]
    return next((row for row in rows if row["name"] in (name, f"ordinary {name}")), None)


def strategy(run: str, name: str, *, is_batched: bool) -> Json:
    """Returns the row with sync booking, and for a lock with fencing."""
    rows: list[Json] = report(run)["results"]
    return next(
        row
        for row in rows
        if row["strategy"] == name
        and row["booking"] == "sync"
        and (row["batch_max"] > 1) == is_batched
        and row["guard"] == ("fence" if any(it["name"] == f"{name} + fence" for it in rows) else "none")
    )


def rate_cell(row: Json | None) -> str:
    if row is None:
        return ""
    return number(row["figures"]["selling_rate_per_s"]["value"]) + (r"\*" if row["is_processor_bound"] else "")


def strategy_rate(run: str, *, is_batched: bool) -> Column:
    return lambda name: rate_cell(strategy(run, name, is_batched=is_batched))


def design_rate(run: str) -> Column:
    return lambda name: rate_cell(named(run, "ordinary", name))


def library_rate(name: str) -> str:
    return rate_cell(named("locks", "locks", name) or named("locks", "ordinary", name))


def latency(run: str, metric: str) -> Column:
    def cell(name: str) -> str:
        row = named(run, "latency", f"{name} + fence, steady") or named(run, "latency", f"{name}, steady")
        return "" if row is None else number(row["figures"][metric]["value"])

    return cell


def outage(fault: str, *, unless_at: str = "", otherwise: str = "") -> Column:
    """The cell is `otherwise` if the fault was injected at the point `unless_at`, or was not run."""

    def cell(name: str) -> str:
        for row in report("replicated")["faults"]:
            scenario = row["cell"]["name"].split(".")
            if scenario[:2] == [fault, name] and scenario[3] != unless_at:
                return f"{row['figures']['longest_gap_ms']['value'] / 1000:.1f}"
        return otherwise

    return cell


def crash(name: str) -> str:
    row = named("locks", "crashes", f"{name}, crash")
    if row is None:
        raise LookupError(f"the report of the libraries has no crash of {name}")
    outage_ms = figure(row, "outage_ms")
    return "No recovery" if outage_ms is None else number(outage_ms / 1000)


def failover(event: str) -> Column:
    def cell(name: str) -> str:
        row = named("locks", "failovers", f"{name}, {event}")
        if row is None:
            return ""
        shortest_ms = figure(row, "outage_min_ms")
        longest_ms = figure(row, "outage_max_ms")
        if shortest_ms is None:
            return "**No recovery**"
        shortest = number(shortest_ms / 1000)
        if longest_ms is None:
            return f"{shortest}; **no recovery in {figure(row, 'not_resumed')} of {figure(row, 'confirmed_faults')}**"
        longest = number(longest_ms / 1000)
        return shortest if shortest == longest else f"{shortest} to {longest}"

    return cell


def library_version(name: str) -> str:
    row = named("locks", "locks", name)
    return "" if row is None else str(row["library"]["version"])


def lease(name: str) -> str:
    row = named("locks", "locks", name)
    if row is None:
        return ""
    library = row["library"]
    return number(library["lease_ms"] / 1000) + ("" if library["is_renewed"] else ", not renewed")


def machine(fact: str) -> Column:
    return lambda run: str(report(run)["environment"]["machine"].get(fact, ""))


def version(run: str) -> str:
    return f"{machine('harness_version')(run)} ({machine('commit')(run)})"


def servers(run: str) -> str:
    products = {
        "server_version": "PostgreSQL",
        "version": "MySQL",
        "redis_version": "Redis",
        "zk_version": "ZooKeeper",
        "etcdserver": "etcd",
    }
    versions = {
        products[fact]: re.split("[ -]", section[fact])[0]
        for section in report(run)["environment"].values()
        for fact in products.keys() & section.keys()
    }
    # A fault run lists the versions of Redis, ZooKeeper and etcd in a separate section.
    installed = report(run)["environment"].get("versions", {})
    versions |= {product: installed[product.lower()] for product in products.values() if product.lower() in installed}
    return ", ".join(f"{product} {versions[product]}" for product in products.values() if product in versions)


def files(run: str) -> str:
    paths = sorted((RESULTS / run).glob("report.*"))
    return " ".join(f"[{path.suffix[1:].upper()}](results/{run}/{path.name})" for path in paths if path.suffix != ".md")


BATCHED = strategy_rate("replicated", is_batched=True)
UNBATCHED = strategy_rate("replicated", is_batched=False)
P99 = latency("replicated", "steady_p99_ms")

# Each table has the column for each index that this script fills in.
TABLES: dict[str, dict[int, Column]] = {
    "readme": {
        2: BATCHED,
        3: UNBATCHED,
        4: P99,
        6: outage("process_loss"),
        # A run freezes a lock's holder before its write, and the others before their COMMIT. The other cell
        # follows from the design, or from the idle timeout.
        7: outage("process_freeze", unless_at="row", otherwise="0"),
        8: outage("process_freeze", unless_at="write", otherwise="12"),
    },
    "reports": {1: files, 2: version, 3: machine("date"), 4: machine("cpu"), 5: servers},
    "strategies": {
        1: BATCHED,
        2: UNBATCHED,
        3: latency("replicated", "steady_p50_ms"),
        4: P99,
        5: strategy_rate("replicated-mysql", is_batched=True),
        6: strategy_rate("replicated-mysql", is_batched=False),
    },
    "outages": {
        2: outage("process_loss"),
        3: outage("process_freeze"),
        4: outage("node_loss"),
        5: outage("node_freeze"),
    },
    "libraries": {1: library_version, 2: library_rate, 3: latency("locks", "steady_p99_ms"), 4: lease, 5: crash},
    "failovers": {
        1: failover("node killed"),
        2: failover("node frozen"),
        3: failover("Cluster master killed"),
        4: failover("Cluster master frozen"),
    },
    "designs": {
        1: design_rate("replicated"),
        2: design_rate("replicated-mysql"),
        3: design_rate("statements"),
    },
}


def filled(row: str, columns: dict[int, Column]) -> str:
    cells = [cell.strip() for cell in row.split("|")[1:-1]]
    name = re.findall("`([^`]+)`", cells[0])[-1]
    for index, column in columns.items():
        cells[index] = column(name)
    return "|" + "|".join(f" {cell} " if cell else " " for cell in cells) + "|"


def rewrite(page: Path) -> None:
    lines = page.read_text().split("\n")
    for start, line in enumerate(lines):
        if marker := MARKER.fullmatch(line):
            # The headings and their rule follow the marker.
            index = start + 3
            while lines[index].startswith("|"):
                lines[index] = filled(lines[index], TABLES[marker[1]])
                index += 1
    page.write_text("\n".join(lines))


if __name__ == "__main__":
    for path in PAGES:
        rewrite(path)
