"""The S3 server, the proxy and the agents of one run, through the shell functions of test/lib/buckets/buckets.sh."""

import os
import subprocess
from xml.etree import ElementTree

from . import ROOT
from .base import TIMEOUT_SECONDS, CommandFailed, Failure, execute

NAME = "corpus"
PROBE = ".trainfs-probe"  # the object with which agents test conditional writes
AGENTS = ("agent0", "agent1")
SERVE = """start_bucket_server versioned
bucket_settings='export = true'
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
    os.environ["TRAINFS_S3_HELPER"] = execute(*_command(directory, 'echo "$TRAINFS_S3_HELPER"'), seconds=3600).strip()
    os.environ["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
    for name in [name for name in os.environ if name.startswith("AWS_")]:  # for agents that start again
        del os.environ[name]
    os.environ.update(
        AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull
    )


class Bucket:
    """It has versioning. The methods for objects bypass the proxy and its faults, and work in any process."""

    def __init__(self, cluster):
        self.work, self.digests = cluster.dir.parent, {}  # by key and version ID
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

    def shell(self, script, *arguments):
        try:
            return execute(*_command(self.work, script, *arguments))
        except CommandFailed as failure:  # No fault excuses it.
            raise Failure(str(failure)) from None

    def call(self, *words):
        return self.shell('"$@"', *words)

    def put(self, key, data):
        """None deletes the object."""
        if data is None:
            self.call("delete_object", key)
        else:
            (self.work / "object").write_bytes(data)
            self.call("put_object", key, self.work / "object")

    def history(self, key):
        """Returns the MD5 digests of the key's versions, the oldest first, and whether the last one is current."""
        page = ElementTree.fromstring(self.call("s3_request", "GET", "", f"versions&prefix={key}"))
        if page.findtext("{*}IsTruncated") == "true":
            raise Failure(f"the versions of {key} do not fit into one listing")
        versions = [each for each in reversed(page.findall("{*}Version")) if each.findtext("{*}Key") == key]
        is_current = any(each.findtext("{*}IsLatest") == "true" for each in versions)
        return [self._digest(key, each.findtext("{*}VersionId")) for each in versions], is_current

    def _digest(self, key, version):
        if (key, version) not in self.digests:
            self.digests[key, version] = self.shell('get_object "$@" | md5sum', key, version).split()[0]
        return self.digests[key, version]
