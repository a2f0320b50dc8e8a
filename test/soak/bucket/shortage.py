"""The agents find that space is short, and release what they can. `full-disk` is the fault in which writes fail."""

import os
import signal
import time

from ..actions import Action, Incomplete
from ..base import wait_until_none
from . import store

LOW_WATERMARK = 'high-watermark = "0.01%"\n'
RELOADED = "reloaded"
SECONDS_MAX = 15


class Shortage(Action):
    """It runs beside all other actions."""

    needs = ("bucket",)
    share = 0.8


class ShortOfSpace(Shortage):
    """It counts if the agents have released a file that is no colder than some last copies."""

    def perform(self) -> None:
        job = self.run.bucket_job
        cold_at = job.call("cold_at")
        if cold_at > self.run.load_ends and not self.run.is_due(type(self)):
            time.sleep(max(0, self.run.load_ends - time.monotonic()))
            raise Incomplete
        time.sleep(max(0, cold_at - time.monotonic()))
        job.call("set_space_short", True)
        self.say("begins")
        self.configure(LOW_WATERMARK)
        end = time.monotonic() + SECONDS_MAX
        while not (has_made_space := job.call("has_made_space")) and time.monotonic() < end:
            time.sleep(1)
        self.configure("")
        job.call("set_space_short", False)
        if not has_made_space:
            raise Incomplete

    def configure(self, setting: str) -> None:
        for agent in store.AGENTS:
            with self.run.claim([agent], self.random):
                self.reload(agent, setting)

    def reload(self, agent: str, setting: str) -> None:
        path, log = self.run.dir / f"{agent}.toml", self.cluster.logs / f"{agent}.log"
        path.write_text(setting + path.read_text().removeprefix(LOW_WATERMARK))
        before = log.read_text().count(RELOADED)
        os.kill(self.cluster.pid(agent), signal.SIGHUP)
        wait_until_none(lambda: log.read_text().count(RELOADED) == before and f"{agent} has not reloaded {path}")
