# Creates, chmods and unlinks of small files do not make other nodes fetch the large files beside or below them again.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/pinned_pages.sh
. "$ROOT/test/lib/harness/pinned_pages.sh"
short_form_without mds-replicas copies manager # They do not affect delegations.
writer=$WORK/writer readers=("$WORK/one" "$WORK/two")
start_cluster 1 "$writer" "${readers[@]}"
mkdir -p "$writer/data/train"
touch "$writer"/data/train/old{1..50}
for shard in 1 2 3 4; do head -c 4M /dev/urandom >"$writer/data/train/shard$shard"; done

epoch_is_cached() {
  local reader before fetched=0
  for reader in "${readers[@]}"; do
    before=$(counter "$reader" bytes.fetched)
    cat "$reader"/data/train/shard{1..4} >/dev/null || fail "cannot read the shards"
    fetched=$((fetched + $(counter "$reader" bytes.fetched) - before))
  done
  [ $fetched -lt $((4 << 20)) ]
}
spares() {
  "$@"
  epoch_is_cached || fail "the shards were fetched again after: ${*:1:3} ..."
}
until_true 60 epoch_is_cached
for reader in "${readers[@]}"; do pin_pages "$reader"/data/train/shard{1..4}; done
sleep 2.5 # The first read has recalled the writer's holds, so the MDS refuses new ones for 2 s anyway.
spares touch "$writer"/data/train/new{1..100}
spares chmod 600 "$writer"/data/train/{old,new}*
spares rm "$writer"/data/train/{old,new}*
spares touch "$writer"/data/above{1..5}
spares touch "$writer"/data/above{6..100}
