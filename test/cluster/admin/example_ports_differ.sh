# The daemons of one node can use the default ports and those of all examples at once.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
python3 - "$ROOT" <<'PYTHON'
import re
import sys
from pathlib import Path

root = Path(sys.argv[1])
# Four MDTs in one MDS, and the 16 workers of the example OSS.
PORTS_OF = {"mds listen": 4, "data-listen": 16}
owners = {}


def claim(owner, first, place):
    for port in range(first, first + PORTS_OF.get(owner, 1)):
        other, other_place = owners.setdefault(port, (owner, place))
        # A page of the manual does not always say of which daemon it speaks.
        assert other == owner or other.endswith(" " + owner), f"port {port}: {owner} in {place}, {other} in {other_place}"


def examples(path):
    text = path.read_text(errors="replace").replace("\\-", "-")
    for key, port in re.findall(r"""\b((?:(?:metrics|web|data)[-_])?listen) ?= ?["']?[^\s"',]*:(\d{4,5})\b""", text):
        yield key.replace("_", "-"), int(port)


for owner, port in {"mds listen": 7171, "data-listen": 7180, "web-listen": 7170, "gateway listen": 9870}.items():
    claim(owner, port, "the defaults")
for path in sorted(root.glob("systemd/*.toml.in")):
    for key, port in examples(path):
        claim(key if key in ("data-listen", "web-listen") else f"{path.name.split('.')[0]} {key}", port, path)
assert sum(owner.endswith("metrics-listen") for owner, _ in owners.values()) == 5, owners
for folder in ("docs", "man", "deploy"):
    for path in sorted((root / folder).rglob("*")):
        if path.is_file() and path.suffix != ".go":
            for key, port in examples(path):
                claim(key, port, path)
PYTHON
