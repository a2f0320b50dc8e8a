"""Wall clocks of single processes of a minicluster, that can be set while they run; see stepped_clock.cc."""
import json
import os
import random
import struct

LIBRARY = "test/libstepped_clock.so"  # of a build
STEP_SECONDS = (1, 12 * 3600)  # either way, more often short ones


class SteppedClocks:
    def __init__(self, cluster):
        """Of the cluster in that directory, which is down."""
        self.dir = f"{cluster}/clocks"
        os.makedirs(self.dir)
        with open(f"{cluster}/minicluster.json") as file:
            plan = json.load(file)
        for name, node in plan["nodes"].items():
            self.set(name, 0)
            node["run_by"] = [*node.get("run_by", []), "env", f"LD_PRELOAD={os.environ['TRAINFS_BUILD']}/{LIBRARY}",
                              f"TRAINFS_STEPPED_CLOCK={self.dir}/{name}"]
        with open(f"{cluster}/minicluster.json", "w") as file:
            json.dump(plan, file)

    def step(self, name):
        """Far from the right time, or back to it."""
        first, last = STEP_SECONDS
        self.set(name, random.choice((-1, 0, 1)) * first * (last / first) ** random.random())

    def set(self, name, ahead_seconds):
        fd = os.open(f"{self.dir}/{name}", os.O_WRONLY | os.O_CREAT)
        os.write(fd, struct.pack("q", int(ahead_seconds * 1e9)))
        os.close(fd)
