"""Tables of results and of their ratios, in Markdown that is also readable in a terminal."""

from collections.abc import Collection, Sequence

import rows
from lineup import BASELINES, is_ours, is_peer
from saved import Results

LESS_IS_BETTER = ("us", "CPU s/GB", "CPU us/file", "B/file")
BEST = "best peer"
MIB = 1 << 20


def merit(results: Results, system: str, row: str) -> float | None:
    """Returns a value for which more is better, whatever the unit is, or None if it was not measured."""
    if system == BEST:
        return max(filter(None, (merit(results, peer, row) for peer in peers(results))), default=None)
    value = results.median(system, row)
    return 1 / value if value and results.units()[row] in LESS_IS_BETTER else value


def peers(results: Results) -> list[str]:
    return list(filter(is_peer, results.systems()))


def ratio(results: Results, row: str, system: str, other: str = BEST, other_row: str = "") -> float | None:
    """Above 1, `system` is better."""
    ours, theirs = merit(results, system, row), merit(results, other, other_row or row)
    return ours / theirs if ours and theirs else None


def format_ratio(value: float | None) -> str:
    return "" if value is None else f"{value:.2f}"


def format_value(value: float | None) -> str:
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def markdown(heads: Sequence[str], body: Sequence[Sequence[str]]) -> str:
    """Returns nothing if there is no body."""
    if not body:
        return ""
    widths = [max(2, *map(len, column)) for column in zip(heads, *body, strict=True)]

    def line(cells: Sequence[str]) -> str:
        rest = (cell.rjust(width) for cell, width in zip(cells[1:], widths[1:], strict=True))
        return "| " + " | ".join([cells[0].ljust(widths[0]), *rest]) + " |"

    rule = ["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])]
    return "\n".join(map(line, [heads, rule, *body]))


def paragraphs(*texts: str) -> str:
    return "\n\n".join(filter(None, texts))


def values(results: Results) -> str:
    systems = results.systems()
    body = [
        [row, unit, *(format_value(results.median(system, row)) for system in systems)]
        for row, unit in results.units().items()
    ]
    return markdown(["", "unit", *systems], body)


def parts(results: Results) -> str:
    """Returns the median CPU time of each process, for the rows that add up several."""
    systems = results.systems()

    def cell(system: str, row: str, part: str) -> str:
        return format_value(results.median(system, row, lambda run: run["parts"][part]))

    body = [
        [row, part, unit, *(cell(system, row, part) for system in systems)]
        for row, unit in results.units().items()
        for part in {part: None for each in systems for run in results.runs(each, row) for part in run.get("parts", ())}
    ]
    return markdown(["", "of", "unit", *systems], body)


def ratios(results: Results) -> str:
    """Compares each trainfs with the best peer, and the first trainfs with the baselines."""
    ours = list(filter(is_ours, results.systems()))
    pairs = [(system, BEST) for system in ours if peers(results)]
    pairs += [(system, baseline) for system in ours[:1] for baseline in BASELINES if baseline in results.systems()]
    body = [[row, *(format_ratio(ratio(results, row, *pair)) for pair in pairs)] for row in results.units() if pairs]
    return markdown(["", *map(" : ".join, pairs)], body)


def comparison(results: Results, of_rows: Collection[str], systems: Sequence[str], pairs: list[tuple[str, str]]) -> str:
    """Returns the medians of `systems` and the ratios of `pairs`, without the columns that were not measured."""
    units = {row: unit for row, unit in results.units().items() if row in of_rows}
    columns = {system: [format_value(results.median(system, row)) for row in units] for system in systems}
    for pair in pairs:
        columns[" : ".join(pair)] = [format_ratio(ratio(results, row, *pair)) for row in units]
    columns = {head: cells for head, cells in columns.items() if any(cells)}
    body = list(zip(units, units.values(), *columns.values(), strict=True)) if columns else []
    return markdown(["row", "unit", *columns], body)


def epochs(results: Results, systems: Sequence[str]) -> str:
    """Returns the first and the second epoch of each training row."""

    def cell(system: str, row: str) -> str:
        first = results.median(system, row, lambda run: run["epochs"][0])
        second = results.median(system, row, lambda run: run["epochs"][1])
        return "" if first is None else f"{format_value(first)} / {format_value(second)}"

    units = {row: unit for row, unit in results.units().items() if row in rows.TRAINING}
    columns = {system: cells for system in systems if any(cells := [cell(system, row) for row in units])}
    body = list(zip(units, units.values(), *columns.values(), strict=True)) if columns else []
    return markdown(["first / second epoch", "unit", *columns], body)


def counts(results: Results, system: str) -> str:
    """Returns what does not depend on the machine. A training row has one value for each epoch."""

    def cell(row: str, name: str, per: str) -> str:
        each_epoch = results.count(system, row, name, per)
        return " / ".join(f"{value:,.0f}" if value >= 100 else f"{value:.2f}" for value in each_epoch)

    body = [
        [
            row,
            runs[0]["item"],
            *(cell(row, f"{server}_requests", "items") for server in ("fuse", "mds", "oss")),
            cell(row, "fetched_bytes", "used_bytes"),
            f"{max(results.count(system, row, 'peak_memory_bytes')) / MIB:,.0f}",
        ]
        for row in results.units()
        if (runs := results.counted_runs(system, row))
    ]
    return markdown([system, "per", "FUSE", "MDS", "OSS", "fetched : used", "peak MiB"], body)
