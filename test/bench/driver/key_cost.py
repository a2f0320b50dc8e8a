"""The table of `bench --keys`: what authentication and encryption cost, and whether that is within the bounds."""

import statistics

import rows
from floors import verdict
from lineup import ENCRYPTED, KEYS, LOCAL_KEYS, LOCAL_NO_KEYS, NO_KEYS
from saved import Results
from tables import LESS_IS_BETTER, format_ratio, markdown, paragraphs

KEYS_FLOORS = dict.fromkeys(rows.ALL, 0.95)
ENCRYPTED_FLOORS = dict.fromkeys(("seq_read_1_cold_client", "seq_read_4_cold_client", "plain_read_cold_client"), 0.5)
COMPARISONS = (
    (KEYS, NO_KEYS, KEYS_FLOORS),
    (LOCAL_KEYS, LOCAL_NO_KEYS, KEYS_FLOORS),
    (ENCRYPTED, NO_KEYS, ENCRYPTED_FLOORS),
)


def paired_ratios(results: Results, row: str, system: str, baseline: str) -> list[float]:
    """Compares the runs of each turn, so that a slow drift of the machine cancels out. Above 1, `system` is better."""
    pairs = zip(results.runs(system, row), results.runs(baseline, row), strict=False)
    return [
        theirs["value"] / ours["value"] if ours["unit"] in LESS_IS_BETTER else ours["value"] / theirs["value"]
        for ours, theirs in pairs
        if ours["value"] and theirs["value"]
    ]


def comparison(results: Results, system: str, baseline: str, floors: dict[str, float]) -> str:
    body = []
    for row in results.units():
        if ratios := paired_ratios(results, row, system, baseline):
            median = statistics.median(ratios)
            judgement = [f"{floors[row]:g}", verdict(median >= floors[row])] if row in floors else ["", ""]
            body.append([row, str(len(ratios)), *map(format_ratio, (min(ratios), median, max(ratios))), *judgement])
    return markdown([f"{system} : {baseline}", "runs", "lowest", "median", "highest", "floor", ""], body)


def tables(results: Results) -> str:
    return paragraphs(*(comparison(results, *each) for each in COMPARISONS))
