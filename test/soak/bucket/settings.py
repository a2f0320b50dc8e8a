"""The agents reload other settings for a while."""

import os
import signal
import time
from collections.abc import Callable

from ..actions import Action, Incomplete
from ..base import wait_until_none
from . import store

LOW_WATERMARK = 'high-watermark = "0.01%"\n'
RIGHT_URL, WRONG_URL = f"s3://bucket/{store.INPUTS}", "s3://bucket/elsewhere"
RELOADED = "reloaded"
SECONDS_MAX = 15


class Reconfiguration(Action):
    """It runs beside all other actions."""

    needs = ("bucket",)
    share = 0.8

    def configure(self, edit: Callable[[str], str]) -> None:
        for agent in store.AGENTS:
            with self.run.claim([agent], self.random):
                self.reload(agent, edit)

    def reload(self, agent: str, edit: Callable[[str], str]) -> None:
        path, log = self.run.dir / f"{agent}.toml", self.cluster.logs / f"{agent}.log"
        path.write_text(edit(path.read_text()))
        before = log.read_text().count(RELOADED)
        os.kill(self.cluster.pid(agent), signal.SIGHUP)
        wait_until_none(lambda: log.read_text().count(RELOADED) == before and f"{agent} has not reloaded {path}")


class ShortOfSpace(Reconfiguration):
    """The agents find that space is short, and release what they can. `full-disk` is the fault in which writes fail.

    It counts if they have released a file that is no colder than some last copies.
    """

    def perform(self) -> None:
        job = self.run.bucket_job
        cold_at = job.call("cold_at")
        if cold_at > self.run.load_ends and not self.run.is_due(type(self)):
            time.sleep(max(0, self.run.load_ends - time.monotonic()))
            raise Incomplete
        time.sleep(max(0, cold_at - time.monotonic()))
        job.call("set_space_short", True)
        self.say("begins")
        self.configure(lambda text: LOW_WATERMARK + text)
        end = time.monotonic() + SECONDS_MAX
        while not (has_made_space := job.call("has_made_space")) and time.monotonic() < end:
            time.sleep(1)
        self.configure(lambda text: text.removeprefix(LOW_WATERMARK))
        job.call("set_space_short", False)
        if not has_made_space:
            raise Incomplete


class OtherStore(Reconfiguration):
    """Both agents get a `url` that has none of the link's objects. Even a forced refresh must change nothing."""

    def perform(self) -> None:
        job = self.run.bucket_job
        job.call("set_misdirected", True)
        self.configure(lambda text: text.replace(RIGHT_URL, WRONG_URL))
        job.call("check_refresh_is_refused")
        self.configure(lambda text: text.replace(WRONG_URL, RIGHT_URL))
        job.call("set_misdirected", False)
        time.sleep(max(0, min(SECONDS_MAX, self.run.load_ends - time.monotonic())))  # The job's steps need their turn.
