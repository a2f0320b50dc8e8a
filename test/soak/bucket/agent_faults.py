"""Faults of the agents and of the bucket."""

import os
import signal

from ..faults import Fault, Outage
from . import store


class KillAgent(Outage):
    needs = ("bucket",)
    share = 0.6

    def victim(self):
        return self.claim(store.AGENTS)


class PauseAgent(Fault):
    needs = ("bucket",)

    def perform(self):
        with self.claim(store.AGENTS) as name:
            pid = self.cluster.pid(name)
            os.kill(pid, signal.SIGSTOP)
            self.last(name)
            os.kill(pid, signal.SIGCONT)


class BucketFault(Fault):
    """Reads must wait, and not fail. buckets.sh describes the proxy's actions."""

    needs = ("bucket",)

    def perform(self):
        with self.claim([store.NAME]):
            action = self.random.choice(self.actions)
            self.run.bucket.call("s3_fault", action)
            self.last(action)
            self.run.bucket.call("s3_clear")


class UnreachableBucket(BucketFault):
    actions = ("refuse", "hold")


class ThrottledBucket(BucketFault):
    actions = ("throttle", "throttle", "expire", "fail")


class BrokenReplies(BucketFault):
    actions = ("break", "stall", "lose-reply", "hold-reply")
