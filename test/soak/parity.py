"""Files are erasure coded, read and changed while their fragments are lost. The model of each is a file on tmpfs."""

import contextlib
import errno
import os
import threading

from .actions import Action, Drain, Incomplete
from .base import CommandFailed, Failure, execute
from .cluster import fragment_number, object_prefix
from .disk_faults import DiskFault, SiteFault
from .manifest import BLOCK_BYTES

DIRECTORY, CODE = "encoded", "4+2"
DATA_FRAGMENTS, FIRST_PARITY = range(4), 4
OSTS = 9  # With fewer in three racks, no node could be rebuilt.
FILES_KEPT = 3
MIB = 1 << 20
SIZES = 16 * MIB, 16 * MIB + 1, 20 * MIB - 1, 17 * MIB + BLOCK_BYTES, 22 * MIB + 12345
ENCODED, DAMAGED = "encoded-files", "damaged-fragments"


class EncodedFiles:
    """A file is listed only while it is synced and equal to its model. Use the listed ones under `claim`."""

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

    def encode_next(self, mount, random):
        """Takes a file that has its copies back, or a new one."""
        name = next((each for each in self.names if not self.is_encoded(mount, each)), None)
        if name is None:
            if len(self.names) >= FILES_KEPT:
                self.model(old := self.names.pop(random.randrange(len(self.names)))).unlink()
                execute("rm", self.path(mount, old))
            with self.run.unsynced_writes:
                self.names.append(name := self.write(mount, random))
        self.encode(mount, name)

    def encoded_names(self, mount, random):
        """Returns at least one."""
        while not (names := [name for name in self.names if self.is_encoded(mount, name)]):
            self.encode_next(mount, random)
        return names

    def is_encoded(self, mount, name):
        return execute("tfs", "getstripe", "--parity", self.path(mount, name)).strip() == CODE

    def prefix(self, mount, name):
        """Of the names of its object files."""
        return object_prefix(self.path(mount, name))

    def fragments(self, prefix, ost="ost*", number=None):
        found = self.run.cluster.objects(ost, f"{prefix}????????")
        return [path for path in found if number is None or fragment_number(path) == number]

    def compare(self, mount, name):
        """No fault excuses a failed read. It bypasses the client's page cache."""
        copy = self.model(f"{name}-{threading.get_ident()}")
        try:
            execute("dd", f"if={self.path(mount, name)}", f"of={copy}", "bs=1M", "iflag=direct")
            execute("cmp", self.model(name), copy)
        except CommandFailed as failure:
            raise Failure(f"{self.path(mount, name)}: {failure}") from None
        copy.unlink()

    @contextlib.contextmanager
    def claim(self, random):
        """Yields a mount that no fault hits meanwhile. Only one action or fault at a time uses the listed files."""
        with self.lock, self.run.claim(self.mounts(), random) as mount:
            yield mount


def holders(paths):
    return sorted({path.parents[3].name for path in paths})


class ParityAction(Action):
    """These run beside the other actions. No fault hits their mount meanwhile."""

    share = 0.9
    osts_min = OSTS
    longest_rest_seconds = 3

    def perform(self):
        self.files = self.run.encoded
        with self.files.claim(self.random) as self.mount:
            self.act()

    def act(self):
        raise NotImplementedError


class Encode(ParityAction):
    def act(self):
        self.say(self.mount)
        self.files.encode_next(self.mount, self.random)


class ReadEncoded(ParityAction):
    def act(self):
        self.files.compare(self.mount, self.random.choice(self.files.encoded_names(self.mount, self.random)))


class ChangeEncoded(ParityAction):
    """A clone keeps the fragments."""

    share = 0.7

    def act(self):
        name = self.random.choice(self.files.encoded_names(self.mount, self.random))
        self.files.names.remove(name)  # If its change fails, it stays unlisted.
        clone = self.files.path(self.mount, f"clone{next(self.run.numbers)}")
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
        self.files.names.append(name)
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
    """It hits two OSTs that have fragments of one file."""

    share = 0.6
    needs = ()
    osts_min = OSTS

    def perform(self):
        self.files = self.run.encoded
        with self.files.claim(self.random) as self.mount:
            self.names = self.files.encoded_names(self.mount, self.random)
            self.prefixes = [self.files.prefix(self.mount, name) for name in self.names]
            with self.claim(self.first_choices()) as first:
                if not (others := [ost for ost in self.second_choices() if ost != first]):
                    raise Incomplete  # Its members have moved.
                with self.claim(others) as second:
                    self.hit((first, second))

    def first_choices(self):
        return holders(self.files.fragments(self.prefixes[0]))

    def second_choices(self):
        return holders(self.files.fragments(self.prefixes[0]))

    def hit(self, osts):
        raise NotImplementedError

    def compare_all(self):
        for name in self.names:
            self.files.compare(self.mount, name)


class TwoOstsDown(ParityFault):
    destroys_data = False

    def hit(self, osts):
        self.say(" and ".join(osts))
        for ost in osts:
            self.cluster.stop(ost, self.random.choice(("stop", "kill")))
        self.compare_all()
        self.cluster.start(*osts)


class DamageFragments(ParityFault):
    def hit(self, osts):
        for path in [path for ost in osts for each in self.prefixes for path in self.files.fragments(each, ost)]:
            with contextlib.suppress(FileNotFoundError):  # Its member has moved.
                self.damage(path)
        self.compare_all()
        for ost in osts:
            self.scrub(ost)

    def damage(self, path):
        offset = self.random.randrange(max(1, path.stat().st_size - 4))
        how = self.random.choice(("shortens", "empties", "corrupts"))
        self.say(f"{how} {path.parents[3].name}/{path.name}, offset {offset}")
        with path.open("r+b") as file:
            if how == "corrupts":
                os.pwrite(file.fileno(), b"ROT!", offset)
            else:
                file.truncate(offset if how == "shortens" else 0)
        self.run.counts[DAMAGED] += 1


class DecodeWithShortParity(ParityFault):
    """A data fragment is down, and the parity that a decoder tries first has lost rows that have data."""

    def first_choices(self):
        return holders(self.files.fragments(self.prefixes[0], number=self.random.choice(DATA_FRAGMENTS)))

    def second_choices(self):
        return holders(self.files.fragments(self.prefixes[0], number=FIRST_PARITY))

    def hit(self, osts):
        down, damaged = osts
        length = self.random.choice((0, self.random.randrange(3 * MIB)))  # The fourth row is never a hole.
        self.say(f"{down} is down, and the parity of {self.names[0]} on {damaged} has {length} bytes")
        self.cluster.stop(down)
        for path in self.files.fragments(self.prefixes[0], damaged, FIRST_PARITY):
            with contextlib.suppress(FileNotFoundError):  # Its member has moved.
                os.truncate(path, length)
                self.run.counts[DAMAGED] += 1
        self.compare_all()
        self.cluster.start(down)
        self.scrub(damaged)


class PowerCutAfterEncoding(SiteFault):
    """The replicas of the file are garbage at once, so its fragments must be durable. Two data fragments are emptied
    while the power is off, because a read would otherwise need no parity."""

    share = 0.5
    osts_min = OSTS

    def perform(self):
        self.files = self.run.encoded
        self.mount = self.random.choice(self.files.mounts())
        super().perform()
        for ost in holders(self.emptied):
            self.scrub(ost)
        self.files.model(self.file).unlink()
        execute("rm", self.files.path(self.mount, self.file))

    def cut(self):
        files = self.files
        self.file = files.write(self.mount, self.random)
        files.encode(self.mount, self.file)
        prefix = files.prefix(self.mount, self.file)
        self.cluster.cut_power(*self.cluster.servers)  # An OSS syncs idle objects by itself after 5 s.
        numbers = self.random.sample(DATA_FRAGMENTS, 2)
        self.say(f"{self.file} is encoded, all servers are off, and its fragments {numbers} are emptied")
        self.emptied = [path for number in numbers for path in files.fragments(prefix, number=number)]
        for path in self.emptied:
            os.truncate(path, 0)
            self.run.counts[DAMAGED] += 1
        self.cluster.start(*self.cluster.servers)
        files.compare(self.random.choice(files.mounts()), self.file)
