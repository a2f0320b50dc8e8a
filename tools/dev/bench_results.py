"""What tools/bench has measured, and on which machine: a JSON file."""
import datetime
import json
import os
import platform
import shutil
import statistics
import subprocess

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
PACKAGES = ("glusterfs-server", "moosefs-master", "ceph-mds")


def said(*command):
    """What a command prints; nothing if it fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    return done.stdout.strip() if done.returncode == 0 else ""


def field(path, name):
    """The first value of `name` in a file of /proc."""
    with open(path) as file:
        return next((line.partition(":")[2].strip() for line in file if line.startswith(name)), "")


def machine(directory):
    """What the figures depend on, in words."""
    memory = int(field("/proc/meminfo", "MemTotal").split()[0]) / (1 << 20)
    versions = [said("dpkg-query", "-W", "-f", "${Package} ${Version}", package) for package in PACKAGES]
    versions.append(shutil.which("juicefs") and said("juicefs", "version"))
    return {
        "processor": f"{os.cpu_count()} × {field('/proc/cpuinfo', 'model name') or platform.machine()}",
        "memory": f"{memory:.0f} GiB",
        "data on": said("findmnt", "-n", "-o", "FSTYPE", "-T", directory),
        "system": f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {platform.release()}",
        "trainfs": said("git", "-C", ROOT, "describe", "--always", "--dirty"),
        "others": ", ".join(filter(None, versions))}


class Results:
    """Rows of each turn of each system, as fsbench has them: name -> value and unit."""

    def __init__(self, path, told):
        self.path, self.told = path, told

    @classmethod
    def read(cls, path):
        with open(path) as file:
            return cls(path, json.load(file))

    @classmethod
    def begin(cls, path, machine, scale):
        """Or goes on, if there are some of the same machine."""
        if not os.path.exists(path):
            return cls(path, {"machine": machine, "scale": scale, "date": str(datetime.date.today()), "turns": []})
        results = cls.read(path)
        if (results.told["machine"], results.told["scale"]) != (machine, scale):
            raise ValueError(f"{path} holds results for another machine, version or scale; choose another file with --results")
        return results

    def add(self, system, rows):
        self.told["turns"].append({"system": system, "rows": rows})
        with open(self.path + ".new", "w") as file:
            json.dump(self.told, file, indent=1)
        os.rename(self.path + ".new", self.path)

    def systems(self):
        return list(dict.fromkeys(turn["system"] for turn in self.told["turns"]))

    def units(self):
        """Row -> unit, in the order in which they are measured."""
        return {name: row["unit"] for turn in self.told["turns"] for name, row in turn["rows"].items()}

    def median(self, system, row):
        """None: that system has no such row."""
        values = [turn["rows"][row]["value"] for turn in self.told["turns"]
                  if turn["system"] == system and row in turn["rows"]]
        return statistics.median(values) if values else None
