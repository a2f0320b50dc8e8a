"""The S3 server, the proxy and the agents of one run, through the shell functions of test/lib/buckets/buckets.sh."""

import hashlib
import http.client
import os
import re
import subprocess
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlencode
from xml.etree import ElementTree

from .. import ROOT
from ..base import TIMEOUT_SECONDS, CommandFailed, Failure, execute, wait_until_none

NAME, RESULTS, INPUTS, SHARDS = "corpus", "results", "inputs", "shards"  # of the links, and of their prefixes
PROBE = ".trainfs-probe"  # the object with which agents test conditional writes
AGENTS = ("agent0", "agent1")
URL, FIRST_METRICS_PORT = "http://127.0.0.1:8333/bucket", 8400  # as in buckets.sh
SERVE = f"""start_bucket_server versioned
bucket_url=s3://bucket/{NAME}
bucket_settings="export = true
$(bucket_table {RESULTS} s3://bucket/{RESULTS})
export = true
$(bucket_table {INPUTS} s3://bucket/{INPUTS})
$(bucket_table {SHARDS} s3://bucket/{SHARDS})"
start_agent 0
start_agent 1
echo ready
sleep infinity &
wait $!"""


def _command(work, script, *arguments):
    script = f'. "$ROOT/test/cluster/lib.sh"; . "$ROOT/test/lib/buckets/buckets.sh"; {script}'
    return ["env", "-C", "/", f"ROOT={ROOT}", f"WORK={work}", "bash", "-c", script, "bash", *map(str, arguments)]


def install(directory):
    """Gets the server and builds the proxy. That can need the machine's network, so it precedes the run's own."""
    settings = execute(*_command(directory, "env | grep ^TRAINFS_S3_"), seconds=3600)
    os.environ.update(line.split("=", 1) for line in settings.splitlines())
    os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
    for name in [name for name in os.environ if name.startswith("AWS_")]:  # for agents that start again
        del os.environ[name]
    os.environ.update(
        AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull
    )


class Bucket:
    """It has versioning."""

    def __init__(self, cluster):
        self.work = cluster.dir.parent
        self.cluster, self.server = cluster, None

    def start(self):
        log = self.cluster.logs / "bucket.log"
        with log.open("w") as errors:
            pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": errors}
            self.server = subprocess.Popen(_command(self.work, f"TRAINFS_OWN_NETWORK=1\n{SERVE}"), **pipes)
        if b"ready\n" not in self.server.stdout:
            raise Failure(f"the S3 server or an agent has not started: {log.read_text()[-2000:]}")
        self.cluster.running.update(AGENTS)

    def stop(self):
        """The shell then removes the server's sockets from /tmp."""
        if self.server:
            self.server.terminate()
            self.server.wait(TIMEOUT_SECONDS)

    def call(self, *words):
        try:
            return execute(*_command(self.work, '"$@"', *words))
        except CommandFailed as failure:  # No fault excuses it.
            raise Failure(str(failure)) from None


def has_tasks(agent: str, *links: str) -> bool:
    """Asks the agent itself, which can still work on a task that the MDS has taken back. Waits for a paused one."""
    connection = http.client.HTTPConnection("127.0.0.1", FIRST_METRICS_PORT + AGENTS.index(agent), TIMEOUT_SECONDS)
    try:
        connection.request("GET", "/metrics")
        page = connection.getresponse().read().decode()
    except (ConnectionError, http.client.IncompleteRead):  # It has been killed.
        return False
    finally:
        connection.close()
    return any(link in links for link in re.findall(r'_tasks_running\{bucket="(\w*)"\} [1-9]', page))


def await_agents(*links: str) -> None:
    """Returns when the tasks that the agents have for these links have ended."""
    for agent in AGENTS:
        wait_until_none(lambda agent=agent: has_tasks(agent, *links) and f"{agent} still has tasks for {links[0]}")


def digest(data: bytes | None) -> str | None:
    return None if data is None else hashlib.md5(data).hexdigest()


class Version(NamedTuple):
    key: str
    id: str
    digest: str | None


class Prefix:
    """What the bucket's owner does with the objects of one link. It bypasses the proxy, and works in any process."""

    def __init__(self, name: str) -> None:
        self.prefix = f"{name}/"
        self.known: dict[tuple[str, str], Version] = {}

    def put(self, key: str, data: bytes | None) -> None:
        """None deletes the object."""
        if data is None:
            _helper("request", "DELETE", self.prefix + key, "")
        else:
            _helper("put", self.prefix + key, "/dev/stdin", data=data)

    def put_tree(self, directory: Path) -> None:
        _helper("put-tree", self.prefix, str(directory))

    def erase(self, version: Version) -> None:
        _helper("request", "DELETE", self.prefix + version.key, f"versionId={version.id}")

    def current_keys(self) -> set[str]:
        return {key.removeprefix(self.prefix) for key in _helper("list", self.prefix).decode().split()} - {PROBE}

    def versions(self, start: str = "") -> dict[Version, bool]:
        """The versions of the keys that start so, the newest of each key first, and whether each is current."""
        found, query = {}, {"versions": "", "prefix": self.prefix + start}
        while True:
            page = ElementTree.fromstring(_helper("request", "GET", "", urlencode(query)))
            for each in page.findall("{*}Version"):
                key = each.findtext("{*}Key", "").removeprefix(self.prefix)
                if key != PROBE:
                    found[self._version(key, each.findtext("{*}VersionId", ""))] = (
                        each.findtext("{*}IsLatest") == "true"
                    )
            if page.findtext("{*}IsTruncated") != "true":
                return found
            query["key-marker"] = page.findtext("{*}NextKeyMarker", "")
            query["version-id-marker"] = page.findtext("{*}NextVersionIdMarker", "")

    def history(self, key: str) -> tuple[list[str | None], bool]:
        """Returns the digests of the key's versions, the oldest first, and whether the last one is current."""
        versions = {version: is_current for version, is_current in self.versions(key).items() if version.key == key}
        return [version.digest for version in reversed(versions)], any(versions.values())

    def _version(self, key: str, version_id: str) -> Version:
        if (key, version_id) not in self.known:
            data = _helper("request", "GET", self.prefix + key, f"versionId={version_id}")
            self.known[key, version_id] = Version(key, version_id, digest(data))
        return self.known[key, version_id]


def _helper(*words: str, data: bytes = b"") -> bytes:
    command = os.environ["TRAINFS_S3_HELPER"], URL, *words
    result = subprocess.run(command, input=data, capture_output=True, cwd="/", timeout=TIMEOUT_SECONDS)
    if result.returncode:
        raise Failure(f"the S3 server has failed: {result.stderr.decode(errors='replace')}")
    return result.stdout
