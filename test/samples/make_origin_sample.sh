#!/bin/bash
# make_origin_sample.sh NAME: as make_backup_sample.sh, for a base and a delta with released files.
ROOT=$(realpath "$(dirname "$0")/../..")
export WORK=${WORK:-$(mktemp -d -p /var/tmp)} ROOT
cd "$WORK" || exit
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The sample has only the backups.
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
in_own_network "$ROOT/test/samples/make_origin_sample.sh" "$@"
# shellcheck source=test/lib/buckets/released_trees.sh
. "$ROOT/test/lib/buckets/released_trees.sh"
sample=$ROOT/test/samples/${1:?NAME}.tar.xz
[ ! -e "$sample" ] || fail "$sample exists"
start_bucket_server
start_cluster 1
echo sample >password
fast_repository nas sample
write_policy_with_password
sed -i '1a deltas = true' "$policy"

for name in a b gone; do put_object $name <(echo $name); done
set_versioning Enabled
for name in c d; do put_object $name <(echo $name); done
start_agent
"$tfs" bucket link "$mnt/data" corpus
echo plain >"$mnt/plain"
backup run --class normal
vary_released "$mnt/data"
rm "$mnt/data/gone"
backup run --class normal
describe_released "$mnt" >expected
tar --numeric-owner --exclude=trainfs-reserve -cJf "$sample" nas password expected
