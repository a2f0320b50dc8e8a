#!/bin/bash
# make_parity_sample.sh NAME: writes test/samples/NAME.tar.xz, a crashed minicluster with seven OSTs, as make_sample.sh
# does. It has an encoded file with a snapshot, one in the trash, a directory's setting and a tier rule with a code.
ROOT=$(realpath "$(dirname "$0")/../..")
export WORK=${WORK:-$(mktemp -d -p /var/tmp)} ROOT
cd "$WORK" || exit
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
sample=$ROOT/test/samples/${1:?NAME}.tar.xz
[ ! -e "$sample" ] || fail "$sample exists"
in_own_network "$ROOT/test/samples/make_parity_sample.sh" "$@"
trap 'minicluster down' EXIT
minicluster up --osts 7 --racks 1 --trash $((365 * 86400))s --trash-min-age 0 --mount "$mnt" >/dev/null
await_healthy

"$tfs" set_param parity-after=86400 "$mnt"
"$tfs" pool new all "$mnt"
"$tfs" pool add all "OST[0-6]" "$mnt"
printf '[tiers]\nhot = "all"\n[[rule]]\npath = "/ruled"\ntier = "hot"\nparity = "4+2"\n' >rules.toml
"$tfs" tier load rules.toml "$mnt"
mkdir "$mnt/cold"
"$tfs" setstripe --parity 4+2 "$mnt/cold"
for name in file removed; do
  sample_contents >"$mnt/cold/$name"
  sync "$mnt/cold/$name"
done
"$tfs" snapshot create "$mnt/cold" kept
encode cold/file cold/removed
rm "$mnt/cold/removed"
sync "$mnt"
for name in $(servers) client0; do minicluster kill "$name"; done
minicluster down
trap - EXIT

python3 - "$cluster/minicluster.json" <<'PYTHON'
import json, sys
nodes = json.load(open(sys.argv[1]))["nodes"]
json.dump({"nodes": {name: node for name, node in nodes.items() if node["kind"] != "client"}}, open(sys.argv[1], "w"))
PYTHON
cp -a --sparse=always "$cluster" packed
(cd packed && tar --format=posix --sparse --numeric-owner -cJf "$sample" minicluster.json mds0 ost?)
rm -r "$WORK"
ls -l "$sample"
