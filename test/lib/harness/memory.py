"""What the processes of a minicluster need."""
import json
import os
import subprocess

ROOT = os.path.realpath(os.environ["ROOT"])


def minicluster(*arguments):
    return subprocess.run([f"{ROOT}/tools/minicluster", *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def memory(cluster):
    """Bytes of each node, by name. RssAnon: without what is mapped from files, as an MDT is."""
    used = {}
    for node in json.loads(minicluster("status", "--json", cluster)):
        with open(f"/proc/{node['pid']}/status") as status:
            used[node["name"]] = next(int(line.split()[1]) * 1024 for line in status if line.startswith("RssAnon:"))
    return used
