#!/bin/bash
# make_release_sample.sh COMMIT: stores what users of that release have besides plain targets. Needs root and restic.
#
#   COMMIT-site.tar.xz    a stopped cluster of the deployed shape with snapshots, a backup repository with two backups
#                         and recovery checkpoints, and the descriptions of the trees
#   COMMIT-loader.tar.xz  datasets, states of the PyTorch loader, and the samples that must follow each state
#
# The keys and the password belong to the sample alone, and protect nothing. Never replace a sample.
ROOT=$(realpath "$(dirname "$0")/../..")
TRAINFS_BUILD=$("$ROOT/tools/dev/build_release" "${1:?COMMIT}") || exit
export WORK=${WORK:-$(mktemp -d -p /var/tmp)} ROOT TRAINFS_BUILD
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
sample=$ROOT/test/samples/$1
[ ! -e "$sample-site.tar.xz" ] || fail "$sample-site.tar.xz exists"
need_program restic restic
in_own_network "$(realpath "$0")" "$@"
cd "$WORK"
pack() { tar --format=posix --sparse --numeric-owner -c "${@:2}" | xz >"$sample-$1.tar.xz"; }

start_cluster 3
mkdir expected nas
echo password >password
write_policy_with_password
fill_varied "$mnt/tree"
# Random data would make the sample large.
find "$mnt/tree" -size 300000c -exec sh -c 'printf "%-999s\n" $(seq 300) | dd of="$1" bs=1M conv=notrunc status=none' - {} \;
mkdir "$mnt/tree/checkpoints"
seq 5000 >"$mnt/tree/checkpoints/step-1.pt"
"$tfs" snapshot create "$mnt/tree/deep" inner
"$tfs" snapshot create "$mnt/tree" first
describe "$mnt/tree/deep/.snapshots/inner" >expected/snapshot-inner
describe "$mnt/tree/.snapshots/first" >expected/snapshot-first
describe "$mnt/tree" >expected/earlier
backup run
sleep 1 # Backups are chosen by whole seconds.
date +%s >expected/earlier-time
sleep 1

echo appended >>"$mnt/tree/wide"
rm "$mnt/tree/deep/er/plain"
seq 6000 >"$mnt/tree/checkpoints/step-2.pt"
"$tfs" snapshot create "$mnt/tree" second
describe "$mnt/tree/.snapshots/second" >expected/snapshot-second
describe "$mnt/tree" >expected/latest
backup run
await_healthy
minicluster down
at_exit=()

mkdir -p packed/cluster
cp -a --sparse=always "$cluster"/{keys,mds?,ost?} packed/cluster/
cp -a expected nas password packed/
python3 -c '
import json, sys
plan = json.load(sys.stdin)
plan["nodes"] = {name: node for name, node in plan["nodes"].items() if node["kind"] not in ("client", "manager")}
json.dump(plan, sys.stdout)' <"$cluster/minicluster.json" >packed/cluster/minicluster.json
pack site -C packed cluster expected nas password

git -C "$ROOT" archive "$1" python | tar -x
PYTHONPATH=$WORK/python TRAINFS_LIBRARY=$build/src/library/libtrainfs.so.1 /usr/bin/python3 "$ROOT/test/samples/loader_states.py" loader
pack loader -C loader .
ls -l "$sample"-*.xz
