# An OST refuses buffered writes, and their writer ignores the result of close. Another node's rename of the file or of a
# tree above it fails once, also across MDTs, after a restart of the MDS, and after the writer's unmount.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_keeps write-behind
cluster_keeps keys
cluster_without mds-replicas copies manager layout # It fills the only OST, and restarts the only MDS.
writer=$WORK/writer other=$WORK/other
mkdir -p "$cluster/ost0"
mount -t tmpfs -o size=400m,nr_inodes=10000 trainfs-small "$cluster/ost0" || skip "no tmpfs can be mounted"
at_exit+=("umount -l $cluster/ost0")
up_options=(--mdts 2)
start_cluster 1 "$other"
minicluster mount "$writer" -o "key=$(make_key user --uid 1000 --gid 1000)" >/dev/null
trees=(tree file split mapped foreign rewritten removed restarted unmounted)
for tree in "${trees[@]}"; do
  "$tfs" mkdir -i 0 "$other/$tree"
  "$tfs" mkdir -i "$([[ $tree =~ split|foreign ]] && echo 1 || echo 0)" "$other/$tree/rank"
  chown -R 1000:1000 "$other/$tree"
done
chown 0:0 "$other/foreign"

rename() { python3 -c 'import os, sys; os.rename(sys.argv[1], sys.argv[1] + ".done")' "$other/$1"; }
fails_once() {
  fails_with "Input/output error" rename "$1"
  rename "$1"
}
limit_inodes() { mount -o "remount,nr_inodes=$(df --output=iused "$cluster/ost0" | tail -1 | tr -d ' ')" "$cluster/ost0"; }
fill_ost() { until_true 60 limit_inodes; } # The remount fails if a buffered write has just created an object.
free_ost() { mount -o remount,nr_inodes=10000 "$cluster/ost0"; }
# The first writes get a space grant. Then the shell's write is buffered, and the shell does not check its close.
try_to_lose_write() { # DIRECTORY
  local status=0
  for _ in 1 2; do echo grant >>"$1/log"; done
  fill_ost
  echo weights >"$1/shard" || status=1
  free_ost
  [ "$status" = 0 ] || rm -f "$1/shard"
  return "$status"
}
lose_write() { until_true 60 try_to_lose_write "$writer/$1/rank"; }

lose_write tree
fails_once tree
lose_write file
fails_once file/rank/shard
lose_write split
fails_once split

echo "-- stores into a mapping"
fill_ost
python3 -c '
import mmap, os, sys
file = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 7)
mmap.mmap(file, 7).write(b"weights")' "$writer/mapped/rank/shard"
until_true 60 grep -q "lost change: /mapped/rank/shard" "$cluster/log/client1.log"
free_ost
lose_write split.done # Its close waits for all notices.
fails_once mapped

echo "-- the MDS ignores the notice of a directory that the key may not write"
lose_write foreign
rename foreign
fails_once foreign.done/rank

echo "-- a repair ends the error, and a repeated notice does not renew it"
lose_write rewritten
lose_write removed
echo weights >"$writer/rewritten/rank/shard"
rm "$other/removed/rank/shard"
lose_write restarted
for tree in rewritten removed tree.done; do rename "$tree"; done
expect weights cat "$other/rewritten.done/rank/shard"

restart mds0
lose_write unmounted
fails_once restarted
fails_with "lost before unmount" minicluster stop client1
fails_once unmounted
