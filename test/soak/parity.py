"""Files are erasure coded, read and changed while their fragments are lost. The model of each is a file on tmpfs."""

import contextlib
import errno
import os
import threading

from .actions import Action, Drain, Incomplete
from .base import CommandFailed, Failure, execute
from .disk_faults import DiskFault, SiteFault
from .manifest import BLOCK_BYTES

DIRECTORY, CODE = "encoded", "4+2"
OSTS = 9  # With fewer in three racks, no node could be rebuilt.
FILES_KEPT = 3
MIB = 1 << 20
SIZES = 16 * MIB, 16 * MIB + 1, 20 * MIB - 1, 17 * MIB + BLOCK_BYTES, 22 * MIB + 12345
ENCODED, DAMAGED = "encoded-files", "damaged-fragments"


class EncodedFiles:
    """A file is listed only while it is synced and equal to its model. Hold `lock` to use a listed one."""

    def __init__(self, run):
        self.run, self.names, self.lock = run, [], threading.Lock()

    def model(self, name):
        return self.run.dir / "model" / name

    def path(self, mount, name):
        return self.run.dir / mount / DIRECTORY / name

    def mounts(self):
        return [mount.name for mount in self.run.mounts if mount.name != "user-mount"]

    def write(self, mount, random):
        name = f"{DIRECTORY}{next(self.run.numbers)}"
        self.model(name).parent.mkdir(exist_ok=True)
        with self.model(name).open("wb") as model:
            model.write(random.randbytes(random.choice(SIZES)))
        if random.random() < 0.5:
            offset, length = random.randrange(8 * MIB), random.randrange(1, 6 * MIB)
            execute("fallocate", "--punch-hole", "-o", offset, "-l", length, self.model(name))
        path = self.path(mount, name)
        if not path.parent.exists():
            execute("tfs", "mkdir", "-i", self.run.plan.seed % self.run.plan.mdts, path.parent)
        execute("cp", "--sparse=always", self.model(name), path)
        execute("sync", path, path.parent)
        return name

    def encode(self, mount, name):
        try:
            execute("tfs", "migrate", "--quiet", "--parity", CODE, self.path(mount, name))
        except CommandFailed as failure:
            if failure.status == errno.ERANGE and Drain in self.run.plan.kinds:  # A draining node does not count.
                raise Incomplete from failure
            raise
        if not self.is_encoded(mount, name):
            raise Incomplete  # The MDS still counts its writer.
        self.run.counts[ENCODED] += 1

    def is_encoded(self, mount, name):
        return execute("tfs", "getstripe", "--parity", self.path(mount, name)).strip() == CODE

    def compare(self, mount, name):
        """No fault excuses a failed read. It bypasses the client's page cache."""
        copy = self.model(f"{name}-{threading.get_ident()}")
        try:
            execute("dd", f"if={self.path(mount, name)}", f"of={copy}", "bs=1M", "iflag=direct")
            execute("cmp", self.model(name), copy)
        except CommandFailed as failure:
            raise Failure(f"{self.path(mount, name)}: {failure}") from None
        copy.unlink()

    def compare_all(self, random):
        with self.run.claim(self.mounts(), random) as mount, self.lock:
            for name in self.names:
                self.compare(mount, name)


class ParityAction(Action):
    """These run beside the other actions. No fault hits their mount meanwhile."""

    share = 0.9
    osts_min = OSTS
    longest_rest_seconds = 3

    def perform(self):
        self.files = self.run.encoded
        with self.run.claim(self.files.mounts(), self.random) as self.mount:
            self.act()

    def act(self):
        raise NotImplementedError

    def any_name(self):
        if not self.files.names:
            raise Incomplete
        return self.random.choice(self.files.names)

    def take(self):
        """A file whose change fails stays unlisted."""
        with self.files.lock:
            self.files.names.remove(name := self.any_name())
        return name

    def give_back(self, name):
        with self.files.lock:
            self.files.names.append(name)


class Encode(ParityAction):
    """Takes a file that has its copies back, or a new one."""

    def act(self):
        with self.files.lock:
            listed = list(self.files.names)
        name = next((each for each in listed if not self.files.is_encoded(self.mount, each)), None)
        if name is None:
            if len(listed) >= FILES_KEPT:
                self.files.model(old := self.take()).unlink()
                execute("rm", self.files.path(self.mount, old))
            with self.run.unsynced_writes:
                name = self.files.write(self.mount, self.random)
            self.give_back(name)
        self.say(f"{name} on {self.mount}")
        self.files.encode(self.mount, name)


class ReadEncoded(ParityAction):
    def act(self):
        with self.files.lock:
            self.files.compare(self.mount, self.any_name())


class ChangeEncoded(ParityAction):
    """A clone keeps the fragments."""

    share = 0.7

    def act(self):
        name, clone = self.take(), self.files.path(self.mount, f"clone{next(self.run.numbers)}")
        path, model = self.files.path(self.mount, name), self.files.model(name)
        execute("tfs", "clone", path, clone)
        execute("cp", "--sparse=always", model, self.files.model(clone.name))
        command = self.choose_change(model.stat().st_size)
        self.say(" ".join(command(path)))
        with self.run.unsynced_writes:
            for each in (path, model):
                execute(*command(each))
                execute("sync", each)
        self.files.compare(self.mount, name)
        self.give_back(name)
        self.files.compare(self.mount, clone.name)
        self.files.model(clone.name).unlink()
        execute("rm", clone)

    def choose_change(self, size):
        offset, end = self.random.randrange(size), self.random.randrange(16 * MIB, size + MIB)
        write = "dd", f"if={__file__}", "oflag=seek_bytes", "conv=notrunc"
        return self.random.choice(
            (
                lambda path: (*write, f"seek={offset}", f"of={path}"),
                lambda path: (*write, f"seek={size}", f"of={path}"),
                lambda path: ("truncate", "-s", str(end), str(path)),
                lambda path: ("fallocate", "--punch-hole", "-o", str(offset), "-l", "1M", str(path)),
            )
        )


class ParityFault(DiskFault):
    share = 0.6
    needs = ()
    osts_min = OSTS

    @contextlib.contextmanager
    def two_osts(self):
        with self.claim(self.cluster.osts) as first, self.claim(self.cluster.osts) as second:
            yield first, second


class TwoOstsDown(ParityFault):
    destroys_data = False

    def perform(self):
        files = self.run.encoded
        # The mount comes first: an action on it may need these OSTs.
        with self.claim(files.mounts()) as mount, files.lock, self.two_osts() as osts:
            if not (names := [name for name in files.names if files.is_encoded(mount, name)]):
                raise Incomplete
            self.say(" and ".join(osts))
            for ost in osts:
                self.cluster.stop(ost, self.random.choice(("stop", "kill")))
            for name in names:
                files.compare(mount, name)
            self.cluster.start(*osts)


class DamageFragments(ParityFault):
    """Two OSTs have shortened, emptied or corrupt fragments."""

    def perform(self):
        with self.two_osts() as osts:
            paths = [path for ost in osts for path in self.cluster.objects(ost) if path.name[26:28] != "00"]
            if not paths:
                raise Incomplete
            for path in paths:
                with contextlib.suppress(FileNotFoundError):
                    self.damage(path)
        self.run.encoded.compare_all(self.random)
        for ost in osts:
            self.scrub(ost)

    def damage(self, path):
        """It spares a fragment that is being written: the end of such a file could be a hole."""
        if not self.is_of_listed_file(path):
            return
        offset = self.random.randrange(max(1, path.stat().st_size - 4))
        how = self.random.choice(("shortens", "empties", "corrupts"))
        self.say(f"{how} {path.parents[3].name}/{path.name}, offset {offset}")
        with path.open("r+b") as file:
            if how == "corrupts":
                os.pwrite(file.fileno(), b"ROT!", offset)
            else:
                file.truncate(offset if how == "shortens" else 0)
        self.run.counts[DAMAGED] += 1

    def is_of_listed_file(self, fragment):
        files = self.run.encoded
        for name in list(files.names):
            path = files.path(files.mounts()[0], name)
            generation = os.getxattr(path, "trainfs.layout").split(b"\n")[0].split(b"=")[1]
            if fragment.name.startswith(f"{path.stat().st_ino:016x}{int(generation):08x}"):
                return True
        return False


class PowerCutAfterEncoding(SiteFault):
    """The replicas of the file are garbage at once, so its fragments must be durable."""

    share = 0.5
    osts_min = OSTS

    def cut(self):
        files = self.run.encoded
        name = files.write(mount := self.random.choice(files.mounts()), self.random)
        files.encode(mount, name)
        self.say(f"{name} is encoded, and all servers are off")
        self.cluster.cut_power(*self.cluster.servers)
        self.cluster.start(*self.cluster.servers)
        files.compare(self.random.choice(files.mounts()), name)
        files.model(name).unlink()
        execute("rm", files.path(mount, name))
