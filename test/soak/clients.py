"""The clients that share the files: mounts with different options, and the library."""

import os

from tree_view import USER

from . import machine
from .base import Kind
from .views import LibraryView, MountView, UserView

SMALL_MEMORY_CACHE = "memory_cache=64M,stream_min=1M"
JOB_MOUNT, RIVAL_MOUNT = "job-mount", "rival-mount"  # Only the faults in losses/ use them.


class Client(Kind):
    model_view = MountView
    buffers = False  # whether it loses completed calls when it dies

    def __init__(self, cluster):
        self.cluster = cluster


class Mount(Client):
    options = "nolocal_reads"
    buffers = True

    def __init__(self, cluster, name=None):
        super().__init__(cluster)
        self.name = name or self.name
        self.path = cluster.dir.parent / self.name

    def node(self):
        """Its entry in the plan of minicluster."""
        return {"kind": "client", "mount": str(self.path), "options": f"connect_timeout=60,{self.options}"}

    def view(self, directory):
        view = self.model_view(self.path / directory)
        view.mdts = self.cluster.plan.mdts
        return view


class DefaultMount(Mount):
    share = 1


class SynchronousMount(Mount):
    options = "nolocal_reads,nowrite_behind"
    buffers = False


class WritebackMount(Mount):
    options = "nolocal_reads,async_dirops,writeback"


class DiskCacheMount(Mount):
    options = "nolocal_reads,cache_dir={home}.cache,cache_size=16M"


class EncryptedMount(Mount):
    options = f"nolocal_reads,encrypt,{SMALL_MEMORY_CACHE}"


class UserMount(Mount):
    """Has a key for a single user."""

    model_view = UserView

    def node(self):
        key = self.cluster.key("user")
        self.cluster.tfs("key", "create", "user", "--uid", USER, "--gid", USER, "-o", key)
        self.options += f",key={key}"
        return super().node()


class LocalMount(Mount):
    """Runs on the node of ost0, and makes short-circuit reads there."""

    share = 0.3
    options = f"node=node0,rack=rack0,{SMALL_MEMORY_CACHE}"

    def node(self):
        network = self.cluster.network
        return super().node() | {"run_by": network.nodes["ost0"]["run_by"] if network else []}


class Library(Client):
    share = 0.8

    def view(self, directory):
        os.environ["TRAINFS_LIBRARY"] = str(machine.plain_library("src/library/libtrainfs.so.1"))
        return LibraryView(self.cluster, directory)
