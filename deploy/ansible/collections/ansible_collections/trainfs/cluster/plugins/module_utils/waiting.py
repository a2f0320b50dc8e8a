"""Decides whether the file system has the redundancy that the next step needs, and waits for it."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from .cluster import Cluster
from .disks import target_name
from .failed_osts import FailedOsts, failed_index, label
from .system import Failure, Json

METADATA_FINDINGS = ("no_quorum", "no_leader", "no_route", "wrong_name", "replica_", "mdt_")
PARITY_FINDINGS = ("parity_unavailable", "parity_no_margin", "parity_degraded", "parity_rebuild")
DATA_FINDINGS = ("no_osts", "ost_down", "ost_unreachable", "disk_failed", "chains_", "rebuild_", *PARITY_FINDINGS)
PROGRESS_FINDINGS = ("chains_rebuilding", "parity_rebuilding", "replica_lag")
STALLED_SECONDS = 120  # to wait while nothing catches up
OBSTACLES_SHOWN_MAX = 20


@dataclass(frozen=True)
class Verdict:
    obstacles: list[str]
    is_progressing: bool = False


def describe(finding: Json) -> str:
    return f"{finding['target']}: {finding['cause']} (remedy: {finding['remedy']})"


def problems(health: Json, kinds: tuple[str, ...] = ("",), except_replicas: tuple[str, ...] = ()) -> list[str]:
    """The findings whose kind starts with one of `kinds`. Those of the replicas at these addresses do not count."""
    return [
        describe(each)
        for each in health["findings"]
        if each["severity"] != "notice"
        and each["kind"].startswith(kinds)
        and each["target"].partition("@")[2] not in except_replicas
    ]


def serving_parts(chain: Json, without: Sequence[int] = ()) -> int:
    """The copies of a chain that serve, or the different fragments of a parity group."""
    serving = [each for each in chain["members"] if each["state"] == "serving" and each["ost"] not in without]
    return len({each.get("fragment", each["ost"]) for each in serving})


def all_parts(chain: Json) -> int:
    return sum(map(int, chain["parity"].split("+"))) if "parity" in chain else int(chain["copies"])


def chains_at_risk(chains: list[Json], osts: list[int]) -> list[str]:
    """Those that already lack a part and would lose another if these OSTs stopped, or would become unreadable.

    `tfs chain list` includes a healthy group if it has several members on one node.
    """
    found = []
    for chain in chains:
        now, left, parts = serving_parts(chain), serving_parts(chain, osts), all_parts(chain)
        if left == now or chain.get("state") == "lost":
            continue
        name = chain["chain"]
        if "parity" not in chain:
            found += [f"chain {name} has {now} of {parts} copies"] * (now < parts)
        elif left < int(chain["parity"].partition("+")[0]):
            found.append(f"parity group {name} would be unreadable, with {left} of {parts} fragments")
        elif now < parts:
            found.append(f"parity group {name} has {now} of {parts} fragments")
    return found


def chains_catching_up(chains: list[Json], osts: list[int]) -> list[str]:
    """The chains and parity groups that lack a part which one of these OSTs has yet to provide."""
    return [
        f"{target_name('ost', member['ost'])} has not caught up in chain {chain['chain']}"
        for chain in chains
        if serving_parts(chain) < all_parts(chain) and not ("parity" in chain and chain["state"] == "lost")
        for member in chain["members"]
        if member["ost"] in osts and member["state"] != "serving"
    ]


def lacking_redundancy(health: Json, except_replicas: tuple[str, ...], failed: FailedOsts) -> list[str]:
    """A failed OST is no obstacle if all chains have their copies, and nothing else is stored on it."""
    kinds = METADATA_FINDINGS + DATA_FINDINGS
    others = {"findings": [each for each in health["findings"] if failed_index(each) is None]}
    if problems(others, kinds, except_replicas):
        return problems(health, kinds, except_replicas)
    indexes = sorted({index for index in map(failed_index, health["findings"]) if index is not None})
    try:
        return failed.obstacles(indexes)
    except Failure as failure:
        return [*problems(health, kinds, except_replicas), str(failure)]


def judge(cluster: Cluster, goal: Json, failed: FailedOsts) -> Verdict:
    """`goal["until"]` names the condition. Every one includes that all replicas of the metadata are in step."""
    health, until = cluster.health(), goal["until"]
    if unchecked := [each for each in health.get("unchecked", ()) if each["check"] in ("targets", "replicas")]:
        return Verdict(problems(health) + [f"{each['check']} not checked: {each['reason']}" for each in unchecked])
    is_progressing = any(each["kind"] in PROGRESS_FINDINGS for each in health["findings"])
    excepted = tuple(goal.get("except_replicas", ()))
    if until == "healthy":
        return Verdict(problems(health), is_progressing)
    if until == "redundant":
        return Verdict(lacking_redundancy(health, excepted, failed), is_progressing)
    obstacles = problems(health, METADATA_FINDINGS, excepted)
    if goal["osts"] and not obstacles:
        chains = cluster.query("chain", "list")["chains"]
        if until == "may_stop":
            obstacles = chains_at_risk(chains, goal["osts"])
        else:
            names = tuple(label(cluster, index) for index in goal["osts"])
            obstacles = [each for each in problems(health, DATA_FINDINGS) if each.startswith(names)]
            obstacles += chains_catching_up(chains, goal["osts"])
        if obstacles:
            obstacles = list(dict.fromkeys(problems(health, DATA_FINDINGS) + obstacles))
    return Verdict(obstacles, is_progressing)


def wait(look: Callable[[], Verdict], seconds: float, what: str) -> None:
    """Waits at most `seconds`, and less if nothing catches up: a server that is down needs the operator."""
    began = last_progress = time.monotonic()
    while True:
        try:
            verdict = look()
        except Failure as failure:  # For example during an election.
            verdict = Verdict([str(failure)])
        if not verdict.obstacles:
            return
        now = time.monotonic()
        if verdict.is_progressing:
            last_progress = now
        if now - began >= seconds or now - last_progress >= STALLED_SECONDS:
            shown = "".join(f"\n  * {each}" for each in verdict.obstacles[:OBSTACLES_SHOWN_MAX])
            raise Failure(f"{what} after {now - began:.0f} s. Remove the cause, and run the playbook again.{shown}")
        time.sleep(min(0.5 + (now - began) / 10, 10))
