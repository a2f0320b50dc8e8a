# A snapshot of 20,000 files and 5 GiB takes no space. It stays identical while its source is overwritten, truncated,
# migrated and deleted, an OST is drained and servers are killed. Deleting it frees the space.
# Full only: it writes 5 GiB
# Duration: 200 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/snapshots.sh"
up_options=(--mds 3 --ost-term 5)
start_cluster --manager 4
data=$mnt/data
python3 -m trees fill "$data" "$(by_form 2000 20000)" $(($(by_form 200 5120) << 20))
sync
describe "$data" >before
used() { du -sB1 "$cluster"/ost*/objects "$cluster/mds0/mdt/data.mdb" | awk '{ sum += $1 } END { printf "%.0f\n", sum }'; }
space=$(used) begun=$(date +%s%3N)
"$tfs" snapshot create "$data" v1
echo "it took $(($(date +%s%3N) - begun)) ms, and $(($(used) - space)) bytes on top of $space"
[ $((($(used) - space) * 100)) -lt "$space" ] || fail "it takes more than 1%"

disturb() {
  local file
  for file in "$data"/1/*; do printf x | dd of="$file" bs=1 seek=5 conv=notrunc status=none; done
  truncate -s 1000 "$data"/2/*
  truncate -s 0 "$data"/3/*
  "$tfs" migrate -q -o 2 "$data/4" >/dev/null || "$tfs" migrate -q -o 2 "$data/4" >/dev/null
  rm -r "$data"/5?
}
disturb &
disturbing=$!
for name in "$(await_leader)" ost1; do
  minicluster kill "$name"
  minicluster start "$name"
done
wait $disturbing
"$tfs" set_param move-rate=4000 "$mnt"
space=$(stored_bytes)
"$tfs" ost drain 0 --wait "$mnt"
is_not_larger() { [ "$(stored_bytes)" -le $((space + space / 100)) ]; }
until_true 60 is_not_larger
rm -r "${data:?}"/*
"$tfs" fsck --repair "$mnt" >checked || fail "$(cat checked)"
minicluster remount "$mnt"
equals "$data/.snapshots/v1" before
begun=$(date +%s%3N)
"$tfs" snapshot delete "$data" v1
echo "deleting it took $(($(date +%s%3N) - begun)) ms"
until_true 120 no_objects
