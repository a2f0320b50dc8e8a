"""Assembles the tables for the terminal, for docs/contributors/benchmarks.md, and for a report with a chart."""

import re
from collections.abc import Callable
from pathlib import Path

import floors
import key_cost
import release_report
import rows
import site_report
import tables
from lineup import ASYNC, BASELINES, NETWORK, OVER_NETWORK, is_ours
from saved import ROUND_TRIP, Results
from tables import BEST, comparison, merit, paragraphs, peers

NOT_MEASURED = "Not measured."


def terminal(results: Results) -> str:
    """The verdicts come last, where they stay on the screen."""
    if results.is_of_site():
        measured = (site_report.everyday, site_report.training, site_report.costs, site_report.distance)
        return paragraphs(*(table(results) for table in (*measured, release_report.tables, site_report.floors)))
    return paragraphs(
        tables.values(results),
        tables.parts(results),
        tables.ratios(results),
        tables.epochs(results, results.systems()),
        *(tables.counts(results, system) for system in results.systems()),
        floors.targets(results),
        floors.default_floors(results),
        floors.async_floors(results),
        floors.fetch_limits(results),
        key_cost.tables(results),
        release_report.tables(results),
    )


def introduced(introduction: str, *texts: str) -> str:
    """Returns nothing if there is nothing to introduce."""
    return paragraphs(introduction, *texts) if any(texts) else ""


def training_section(results: Results) -> str:
    systems = [NETWORK, *peers(results)]
    mean = floors.training_mean(results, NETWORK)
    return introduced(
        "## Training workloads\n\n"
        "The client reads over the network. Each result covers two epochs, and the first starts with a cold client.",
        comparison(results, rows.TRAINING, systems, [(NETWORK, BEST)]),
        f"The geometric mean of the ratios is {tables.format_ratio(mean)}." if mean else "",
        tables.epochs(results, systems),
    )


def async_section(results: Results) -> str:
    return introduced(
        "## Client with `async_dirops,writeback`",
        comparison(results, floors.ASYNC_FLOORS, [], [(ASYNC, BEST)]),
    )


def floors_section(results: Results) -> str:
    return introduced(
        "## Floors\n\nA floor is the lowest ratio to the best peer that the project accepts.",
        floors.default_floors(results),
        introduced("With `-o async_dirops,writeback`:", floors.async_floors(results)),
        floors.fetch_limits(results),
    )


def counts_section(results: Results) -> str:
    return introduced(
        "## Round trips and bytes fetched\n\n"
        "These counts describe the client's behavior rather than the machine's speed. "
        "Two values are the first and the second epoch.",
        tables.counts(results, NETWORK),
    )


def network_table(results: Results) -> str:
    return comparison(results, rows.BASIC, [NETWORK, *peers(results)], [(NETWORK, BEST)]) or NOT_MEASURED


def local_table(results: Results) -> str:
    ours = [system for system in results.systems() if is_ours(system) and system not in OVER_NETWORK]
    return comparison(results, rows.BASIC, ours, [(system, BEST) for system in ours]) or NOT_MEASURED


def baseline_table(results: Results) -> str:
    return comparison(results, rows.BASIC, BASELINES, [("trainfs", each) for each in BASELINES]) or NOT_MEASURED


def runs_per_row(results: Results, system: str) -> str:
    """A run need not have all rows."""
    counts = [count for row in results.units() if (count := len(results.runs(system, row)))] or [0]
    return str(max(counts)) if min(counts) == max(counts) else f"{min(counts)} to {max(counts)}"


def setup_list(results: Results) -> str:
    """Returns when, on what and how often the systems were measured."""
    document = results.document
    labels = {
        "processor": "CPUs",
        "memory": "Memory",
        "data on": "Underlying file system",
        "system": "Operating system",
        "trainfs": "trainfs commit",
        "others": "Peers",
        ROUND_TRIP: "Round-trip time",
        "caches": "Page cache before a cold row",
        "TRAINFS_MOUNT_OPTIONS": "Additional mount options",
    }
    items = {
        "Date": document["date"],
        **{labels.get(name, name): value for name, value in document["machine"].items()},
        "Scale": f"{document['scale']:g}",
        "Runs": ", ".join(f"{system} {runs_per_row(results, system)}" for system in results.systems()),
    }
    return "\n".join(f"* {name}: {value}" for name, value in items.items() if value)


# The generated parts of a page. Each stands between the lines <!-- begin bench:NAME --> and <!-- end bench:NAME -->.
Generator = Callable[[Results], str]
SITE_BLOCKS: dict[str, Generator] = {
    "site-everyday": site_report.everyday,
    "site-training": site_report.training,
    "site-costs": site_report.costs,
    "site-distance": site_report.distance,
    "site-setup": setup_list,
}
LOOPBACK_BLOCKS: dict[str, Generator] = {
    "network": network_table,
    "local": local_table,
    "baselines": baseline_table,
    "setup": setup_list,
}
# These have their own headings, and stay empty if their rows were not measured.
LOOPBACK_SECTIONS: dict[str, Generator] = {
    "training": training_section,
    "async": async_section,
    "floors": floors_section,
    "counts": counts_section,
}


def block_pattern(name: str) -> re.Pattern[str]:
    return re.compile(f"(?<=<!-- begin bench:{name} -->\n).*?(?=<!-- end bench:{name} -->)", re.DOTALL)


def blocks_of(text: str, at_site: bool) -> dict[str, Generator]:
    """Returns the blocks that the page has. If it has none, it lacks them all."""
    blocks = SITE_BLOCKS if at_site else LOOPBACK_BLOCKS | LOOPBACK_SECTIONS
    return {name: each for name, each in blocks.items() if f" bench:{name} -->" in text} or blocks


def read_page(path: str, at_site: bool) -> str:
    """Returns the text of the page. Raises ValueError unless each pair of markers occurs once, and is not nested."""
    text = Path(path).read_text(encoding="utf-8")
    for name in blocks_of(text, at_site):
        blocks = block_pattern(name).findall(text)
        if len(blocks) != 1 or re.search("<!-- (begin|end) bench:", blocks[0]):
            raise ValueError(
                f"{path} needs one line <!-- begin bench:{name} --> followed by <!-- end bench:{name} -->, "
                "with no other marker between them"
            )
    return text


def update_page(results: Results, path: str) -> None:
    """Replaces the text between the markers, and nothing else."""
    text = read_page(path, results.is_of_site())
    for name, generate in blocks_of(text, results.is_of_site()).items():
        before, after = block_pattern(name).split(text)
        block = generate(results)
        text = f"{before}\n{block}\n\n{after}" if block else before + after
    Path(path).write_text(text, encoding="utf-8")


def chart(results: Results) -> str:
    """Returns an SVG image of each system's share of the best result in each row, without the baselines."""
    import pygal

    names = list(results.units())[::-1]  # The chart is drawn from the bottom.
    systems = [system for system in results.systems() if system not in BASELINES]
    best = {row: max(filter(None, (merit(results, system, row) for system in systems)), default=1) for row in names}
    bars = pygal.HorizontalBar(
        js=[],
        title="Performance relative to the best system",
        x_labels=names,
        range=(0, 1),
        legend_at_bottom=True,
        height=160 + len(names) * (10 + 8 * len(systems)),
    )
    for system in systems:
        bars.add(system, [(merit(results, system, row) or 0) / best[row] for row in names])
    return str(bars.render(is_unicode=True))


def site_text(results: Results) -> str:
    return paragraphs(
        "# Benchmark results",
        "`tools/bench --site` measured these results. A ratio above 1 means that trainfs is better.\n"
        "`docs/contributors/benchmarks.md` in the trainfs source defines the rows and the systems.",
        terminal(results),
        "![Performance relative to the best system, by row](speed.svg)",
        setup_list(results),
    )


def loopback_text(results: Results) -> str:
    return paragraphs(
        "# Benchmark results",
        "`tools/bench` measured these results with the client and all servers on one machine. "
        "Each result is the median of the runs.\n"
        "A ratio above 1 means that trainfs is better. "
        "The best peer is the best other distributed file system in that row.\n"
        "`docs/contributors/benchmarks.md` in the trainfs source defines the rows and the systems.",
        *(generate(results) for generate in LOOPBACK_SECTIONS.values()),
        "## Client that reads over the network",
        "The client reads all data from the servers over loopback TCP (`-o nolocal_reads`).",
        network_table(results),
        "## Client that reads local OSTs directly",
        local_table(results),
        "## Baselines",
        "`local` is the underlying file system. `bare` is a minimal FUSE file system (`test/bench/bare.cc`).",
        baseline_table(results),
        "## Chart",
        "![Performance relative to the best system, by row](speed.svg)",
        "## Setup",
        setup_list(results),
        introduced("## Targets", floors.targets(results)),
    )


def write(results: Results, directory: str) -> None:
    text = site_text(results) if results.is_of_site() else loopback_text(results)
    Path(directory, "speed.svg").write_text(chart(results), encoding="utf-8")
    Path(directory, "speed.md").write_text(text + "\n", encoding="utf-8")
