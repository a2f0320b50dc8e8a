# The OSTs of one OSS share one MDS connection and one fence call. A clean unmount needs no fence.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas copies # It counts the connections of its own OSS to one MDS.
start_cluster 1 "$mnt" "$WORK/other"
count=20 # more than the MDS lets one connection register at a time
targets=()
for index in $(seq "$count"); do
  targets+=("$WORK/ost$index")
  mkdir "$WORK/ost$index"
  "$build/tools/mkfs.trainfs" --fsname=trainfs --ost --index="$index" --mgsnode="$(mds_address)" "$WORK/ost$index" >/dev/null
done
setsid "$build/src/oss/trainfs-oss" --data-listen=127.0.0.1:0 "${targets[@]}" >"$WORK/oss.log" 2>&1 </dev/null &
oss=$!
at_exit+=("kill $oss")

all_serve() { [ "$("$tfs" osts "$mnt" | grep -c ' ACTIVE')" = $((count + 1)) ]; }
one_connection() { [ "$(ss -Htnp state established "dport = :$(mds_port)" | grep -c "pid=$oss,")" = 1 ]; }
fences() { grep -Ec '(is|are) fenced' "$WORK/oss.log" || true; }
write_everywhere() {
  "$tfs" setstripe -c -1 -S 64K "$1"
  cp "$WORK/blob" "$1"
  expect $((count + 1)) "$tfs" getstripe -c "$1"
}
head -c 2M /dev/urandom >"$WORK/blob"

until_true 60 all_serve
until_true 60 one_connection
write_everywhere "$WORK/other/before"
cmp "$WORK/blob" "$mnt/before"

# The client follows the map of a new leader, and the OSS checks its session again.
restart mds0
until_true 60 all_serve
until_true 60 one_connection
write_everywhere "$mnt/after"
cmp "$WORK/blob" "$WORK/other/after"

# This mount has written, and every write was acknowledged.
minicluster remount "$WORK/other"
before=$(fences)
write_everywhere "$WORK/other/last"
minicluster remount "$WORK/other"
expect "$before" fences
cmp "$WORK/blob" "$mnt/last"

# An eviction takes a lease duration.
if [ "$TRAINFS_FORM" = full ]; then
  fenced() { [ "$(fences)" -gt "$before" ]; }
  minicluster kill client1
  "$tfs" set_param evict-after=12 "$mnt"
  until_true 60 fenced
  expect $((before + 1)) fences
  minicluster start client1
fi
