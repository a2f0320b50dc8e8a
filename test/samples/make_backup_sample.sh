#!/bin/bash
# make_backup_sample.sh NAME: writes test/samples/NAME.tar.xz with the programs in TRAINFS_BUILD (default: build/). Needs root.
#
# It has a repository `nas` with bases, deltas and a checkpoint of two MDTs, its `password`, and `expected`, which describes
# the tree. Never replace a sample: it stands for the backups that users have.
ROOT=$(realpath "$(dirname "$0")/../..")
export WORK=${WORK:-$(mktemp -d -p /var/tmp)} ROOT
cd "$WORK" || exit
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The sample has only the backups.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
sample=$ROOT/test/samples/${1:?NAME}.tar.xz
[ ! -e "$sample" ] || fail "$sample exists"
up_options=(--mdts 2)
start_cluster 2
echo sample >password
fast_repository nas sample
write_policy_with_password
sed -i '1a deltas = true' "$policy"

mkdir -p "$mnt"/tree/{run/checkpoints,gone}
for name in run/checkpoints/{first,second} run/notes gone/file blob fixed; do echo "$name" >"$mnt/tree/$name"; done
ln -s blob "$mnt/tree/model.pt"
ln "$mnt/tree/blob" "$mnt/tree/run/link"
mkfifo "$mnt/tree/fifo"
chattr +a "$mnt/tree/fixed"
"$tfs" project -p 7 -s -r "$mnt/tree/run/checkpoints"
"$tfs" setquota -p 7 -I 1234 "$mnt"
backup run
mv "$mnt/tree/run" "$mnt/tree/renamed"
rm -r "$mnt/tree/gone" "$mnt/tree/renamed/checkpoints/first"
echo more >>"$mnt/tree/blob"
backup run
describe_files "$mnt/tree" >expected
tar --numeric-owner --exclude=trainfs-reserve -cJf "$sample" nas password expected
