"""Whether things that took their time, some at once, can have happened one after the other, each at one moment of its time.

The search is that of J. Wing and C. Gong (Testing and Verifying Concurrent Objects, 1993), which remembers where it has been
(G. Lowe: Testing for Linearizability, 2017): it takes what may come next, and goes back when nothing can. What only
looks, and sees what it saw, is taken at once: it changes nothing, so nothing could be won by waiting.
"""
import bisect
import contextlib
import math
import time

from compared_trees import shrink

STATES_MAX = 3_000_000
SHRINK_STATES_MAX, SHRINK_SECONDS = 20_000, 30


class Step:
    """`act(state)` is the state afterwards, the same object if nothing changes, or None where it cannot happen. What has no
    `end` need not happen at all, and may until the end. `idle`: it may as well have done nothing."""
    __slots__ = "begin", "end", "act", "looks", "call", "idle"

    def __init__(self, begin, end, act, looks=False, call=None, idle=False):
        self.begin, self.end, self.act, self.looks, self.call, self.idle = begin, end, act, looks, call, idle

    def unanswered(self):
        return Step(self.begin, math.inf, self.act, self.looks, self.call, self.idle)


class Undecided(Exception):
    pass


class Search:
    def __init__(self, steps, states_max=STATES_MAX):
        self.steps = sorted((step for step in steps if step.end < math.inf), key=lambda step: step.begin)
        self.open_ended = [step for step in steps if step.end == math.inf and not step.looks]
        self.states_max = states_max

    def finds_order(self, state):
        # Where the search is: all steps before `low` are done, and those of the bits in `ahead`, counted from there; `late`
        # are the bits of open_ended.
        stack, seen = [(0, 0, 0, state)], set()
        while stack:
            low, ahead, late, state = stack.pop()
            low, ahead, candidates = self.look(low, ahead, state)
            if low == len(self.steps):
                return True
            if (at := (low, ahead, late, state)) in seen:
                continue
            seen.add(at)
            if len(seen) > self.states_max:
                raise Undecided(f"no answer after {len(seen)} states of {len(self.steps)} steps")
            stack += self.ways_on(*at, candidates)
        return False

    def look(self, low, ahead, state):
        """Takes what looks and is right. Returns also what else can be next, by number: what began before any other ended."""
        steps, candidates, first_end, number = self.steps, [], math.inf, low
        while number < len(steps) and (step := steps[number]).begin <= first_end:
            if not ahead >> number - low & 1:
                if step.looks and step.act(state) is state:
                    ahead |= 1 << number - low
                else:
                    first_end = min(first_end, step.end)
                    candidates.append(number)
            number += 1
        while ahead & 1:
            low, ahead = low + 1, ahead >> 1
        return low, ahead, candidates

    def ways_on(self, low, ahead, late, state, candidates):
        """Last the one to be tried first: which ended first."""
        ways, first_end = [], min(self.steps[each].end for each in candidates)
        for number, step in enumerate(self.open_ended):
            if not late >> number & 1 and step.begin <= first_end:
                if (after := step.act(state)) is not None and after is not state:
                    ways.append((low, ahead, late | 1 << number, after))
        for number in sorted(candidates, key=lambda each: -self.steps[each].end):
            done = ahead | 1 << number - low
            if self.steps[number].idle:
                ways.append((low, done, late, state))
            if (after := self.steps[number].act(state)) is not None:
                ways.append((low, done, late, after))
        return ways


def contradiction(steps, state):
    """Steps that no order explains, as few as are soon found, the first inexplicable one last; None if there is an order."""
    if Search(steps).finds_order(state):
        return None
    ends = sorted(step.end for step in steps if step.end < math.inf)
    at = bisect.bisect_left(ends, True, key=lambda end: not Search(until(end, steps)).finds_order(state))
    steps = until(ends[at], steps)
    last = [step for step in steps if step.end == ends[at]]
    changes = [step for step in steps if not step.looks and step not in last]
    return sorted(changes + needed([step for step in steps if step.looks and step not in last], changes + last, state),
                  key=lambda step: step.begin) + last


def until(end, steps):
    """What was known then: later answers were not."""
    return [step if step.end <= end else step.unanswered() for step in steps
            if step.begin <= end and (step.end <= end or not step.looks)]


def needed(looks, others, state):
    """Those of `looks` without which there would be an order, or none is soon excluded."""
    deadline = time.monotonic() + SHRINK_SECONDS

    def is_wrong(fewer):
        with contextlib.suppress(Undecided):
            return time.monotonic() < deadline and not Search(fewer + others, SHRINK_STATES_MAX).finds_order(state)
        return False
    return shrink(looks, is_wrong)
