"""Tables and the drawing of what tools/bench has measured."""
import os
import re

from bench_results import Results

LESS_IS_BETTER = ("us", "CPU s/GB")
LIMITS = "local", "bare"  # what all others are built on, and cannot do without: no peers
BEST = "best peer"
NETWORK = "trainfs-network"
# What trainfs is to reach at least: system, row, ratio to the best peer, or to another system, or to a row of that.
TARGETS = (
    *((system, f"seq_read_{readers}_cold_client", least)
      for system, least in (("trainfs", 2), ("trainfs-passthrough", 10), ("trainfs-network", 1.5)) for readers in (1, 4)),
    ("trainfs", "rand_read_128k_x4", 2.5), ("trainfs", "rand_read_4k_qd1", 3),
    ("trainfs", "small_epoch1_cold_client", 4), ("trainfs", "small_epoch2_warm_client", 1),
    ("trainfs", "seq_read_1_warm_client", 1), ("trainfs", "seq_read_1_warm_client", 0.7, "local"),
    ("trainfs", "create_empty_x4", 2), ("trainfs", "unlink_x4", 2), ("trainfs", "small_create_write_100k", 2),
    ("trainfs", "stat_1_cold_client", 3), ("trainfs", "ls_l_10k_cold_client", 1.5), ("trainfs", "readdir_10k_cold_client", 1),
    ("trainfs", "seq_write_fsync", 1), ("trainfs", "seq_write_fsync", 0.9, "local"),
    ("trainfs-network", "cpu_per_gb_read", 1),
    *(("trainfs-3-copies", f"seq_read_{readers}_cold_client", 0.9, "trainfs-1-copy") for readers in (1, 4)),
    *(("trainfs-3-copies", row, 1, f"{peer}-3-copies")
      for row in ("seq_write_fsync", "small_create_write_100k") for peer in ("glusterfs", "moosefs")),
    *((system, "mmap_read_cold_client", 0.5, system, "plain_read_cold_client") for system in ("trainfs", "trainfs-network")))


def is_ours(system):
    return system.startswith("trainfs")


def merit(results, system, row):
    """More is better, whatever the unit is. None: not measured."""
    if system == BEST:
        return best_peer(results, row)
    value = results.median(system, row)
    return 1 / value if value and results.units()[row] in LESS_IS_BETTER else value


def best_peer(results, row):
    merits = [merit(results, system, row) for system in results.systems() if system not in LIMITS and not is_ours(system)]
    return max(filter(None, merits), default=None)


def ratio(ours, theirs):
    return f"{ours / theirs:.2f}" if ours and theirs else ""


def lines(heads, rows):
    """A table in Markdown that can be read as it is."""
    cells = [heads, *rows]
    widths = [max(len(row[column]) for row in cells) for column in range(len(heads))]

    def line(row):
        first = row[0].ljust(widths[0])
        return "| " + " | ".join([first, *(cell.rjust(width) for cell, width in zip(row[1:], widths[1:]))]) + " |"

    rule = "| " + " | ".join(["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])]) + " |"
    return "\n".join([line(heads), rule, *map(line, rows)])


def ratios(results):
    """Each trainfs to the best of the peers, and the first to what all are built on; above 1, trainfs is ahead."""
    ours = [system for system in results.systems() if is_ours(system)]
    pairs = [(system, BEST) for system in ours]
    pairs += [(system, limit) for system in ours[:1] for limit in LIMITS if limit in results.systems()]
    return lines(["", *map(" : ".join, pairs)],
                 [[row, *(ratio(*(merit(results, each, row) for each in pair)) for pair in pairs)] for row in results.units()])


def targets(results):
    """Those that were measured."""
    def line(system, row, least, other=BEST, other_row=None):
        ours, theirs = merit(results, system, row), merit(results, other, other_row or row)
        return ours and theirs and [row, f"{system} : {other_row or other}", ratio(ours, theirs), f"{least:g}",
                                    "met" if ours >= least * theirs else "missed"]

    return lines(["", "of", "ratio", "target", ""], list(filter(None, (line(*target) for target in TARGETS))))


def shown(value: float | None) -> str:
    return "" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def figures(results):
    systems = results.systems()
    return lines(["", "unit", *systems], [[row, unit, *(shown(results.median(system, row)) for system in systems)]
                                          for row, unit in results.units().items()])


def table(results):
    return f"{figures(results)}\n\n{ratios(results)}\n\n{targets(results)}"


def drawing(results):
    """SVG: by row, each system's part of what the best one does. Without those that have no network."""
    import pygal
    rows = list(results.units())[::-1]  # they are drawn from below
    systems = [system for system in results.systems() if system not in LIMITS]
    best = {row: max(filter(None, (merit(results, system, row) for system in systems)), default=1) for row in rows}
    chart = pygal.HorizontalBar(js=[], title="Performance relative to the best system", x_labels=rows, range=(0, 1), legend_at_bottom=True,
                                height=160 + len(rows) * (10 + 8 * len(systems)))
    for system in systems:
        chart.add(system, [(merit(results, system, row) or 0) / best[row] for row in rows])
    return chart.render(is_unicode=True)


def comparison(results: Results, systems: list[str], pairs: list[tuple[str, str]]) -> str:
    """Returns a table with the medians of `systems` and the ratios of `pairs`, without the columns that were not measured."""
    units = results.units()
    columns = {system: [shown(results.median(system, row)) for row in units] for system in systems}
    for ours, theirs in pairs:
        columns[f"{ours} : {theirs}"] = [ratio(merit(results, ours, row), merit(results, theirs, row)) for row in units]
    columns = {head: cells for head, cells in columns.items() if any(cells)}
    if not columns:
        return "Not measured."
    return lines(["row", "unit", *columns], list(zip(units, units.values(), *columns.values())))


def network_table(results: Results) -> str:
    peers = [system for system in results.systems() if system not in LIMITS and not is_ours(system)]
    return comparison(results, [NETWORK, *peers], [(NETWORK, BEST)])


def local_table(results: Results) -> str:
    ours = [system for system in results.systems() if is_ours(system) and system != NETWORK]
    return comparison(results, ours, [(system, BEST) for system in ours])


def baseline_table(results: Results) -> str:
    return comparison(results, list(LIMITS), [("trainfs", limit) for limit in LIMITS])


def setup_list(results: Results) -> str:
    """Returns when, on what and how often the systems were measured."""
    told = results.told
    labels = {"processor": "CPUs", "memory": "Memory", "data on": "Underlying file system", "system": "Operating system",
              "trainfs": "trainfs commit", "others": "Peers"}
    runs = ", ".join(f"{system} {sum(turn['system'] == system for turn in told['turns'])}" for system in results.systems())
    items = {"Date": told["date"], **{labels.get(name, name): value for name, value in told["machine"].items()},
             "Scale": f"{told['scale']:g}", "Runs": runs}
    return "\n".join(f"* {name}: {value}" for name, value in items.items() if value)


# The generated parts of a page. Each stands between the lines <!-- begin bench:NAME --> and <!-- end bench:NAME -->.
BLOCKS = {"network": network_table, "local": local_table, "baselines": baseline_table, "setup": setup_list}


def block_pattern(name: str) -> re.Pattern[str]:
    return re.compile(f"(?<=<!-- begin bench:{name} -->\n).*?(?=<!-- end bench:{name} -->)", re.DOTALL)


def read_page(path: str) -> str:
    """Returns the text of the page. Raises ValueError unless it has each pair of markers once, in order and not nested."""
    with open(path, encoding="utf-8") as file:
        text = file.read()
    for name in BLOCKS:
        blocks = block_pattern(name).findall(text)
        if len(blocks) != 1 or re.search("<!-- (begin|end) bench:", blocks[0]):
            raise ValueError(f"{path} needs one line <!-- begin bench:{name} --> followed by <!-- end bench:{name} -->, "
                             "with no other marker between them")
    return text


def update_page(results: Results, path: str) -> None:
    """Replaces the text between the markers, and nothing else."""
    text = read_page(path)
    for name, generate in BLOCKS.items():
        before, after = block_pattern(name).split(text)
        text = f"{before}\n{generate(results)}\n\n{after}"
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def write(results, directory):
    with open(os.path.join(directory, "speed.svg"), "w") as file:
        file.write(drawing(results))
    with open(os.path.join(directory, "speed.md"), "w") as file:
        file.write(f"""# Benchmark results

`tools/bench` measured these results with the client and all servers on one machine. Each result is the median of the runs.
A ratio above 1 means that trainfs is better. The best peer is the best other distributed file system in that row.
`docs/performance.md` in the trainfs source defines the rows and the systems.

## Client that reads over the network

The client reads all data from the servers over loopback TCP (`-o nolocal_reads`).

{network_table(results)}

## Client that reads local OSTs directly

{local_table(results)}

## Baselines

`local` is the underlying file system. `bare` is a minimal FUSE file system (`test/bench/bare.cc`).

{baseline_table(results)}

## Chart

![Performance relative to the best system, by row](speed.svg)

## Setup

{setup_list(results)}

## Targets

{targets(results)}
""")
