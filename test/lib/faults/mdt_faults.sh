# For scripts that damage the files of MDT replicas. Source it after lib.sh.
# shellcheck shell=bash disable=SC2154 # lib.sh sets tfs, cluster and mnt
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"

# rot TEXT FILE...: flips a bit wherever the files have the text, also in pages that are free.
rot() {
  python3 - "$@" <<'END'
import pathlib, re, sys
text, found = sys.argv[1].encode(), 0
for path in map(pathlib.Path, sys.argv[2:]):
    with path.open("r+b") as file:
        for match in re.finditer(re.escape(text), file.read()):
            file.seek(match.start())
            found += file.write(bytes([text[0] ^ 1]))
assert found, f"no file has {text}"
END
}

tries_to_lead() { "$tfs" mds transfer "$(address_of "$1")" "$mnt" >/dev/null 2>&1 && [ "$(leader)" = "$1" ]; }
make_leader() { until_true 60 tries_to_lead "$1"; }
health_says() { grep -q -- "$1" <("$tfs" health --json "$(cluster_source)"); }
repairs_of() { count_lines "replaced the damaged metadata" "$cluster/log/$1.log"; }
