# A run for an unchanged class, and a delta, cost far fewer MDS requests than the class has files.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It counts the requests of one MDS.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
files=1200
up_options=(--metrics)
mount_options=async_dirops
start_cluster 1
fast_repository nas
mkdir -p "$mnt"/tree/{1..6}
touch "$mnt"/tree/{1..6}/{1..200}
write_policy() { printf 'source = "%s"\n%s\n[destination.nas]\npath = "%s"\n' "$mnt" "$1" "$WORK/nas" >"$policy"; }

# costs REQUESTS FIELD VALUE: a run with empty caches reports the value, and sends at most so many requests.
costs() {
  local before sent value
  minicluster remount "$mnt"
  before=$(metric mds0 trainfs_mds_request_seconds_count)
  value=$(backup_fields "$2" run --class normal)
  expect "$3" echo "$value"
  sent=$(($(metric mds0 trainfs_mds_request_seconds_count) - before))
  echo "$2 $3: $sent requests"
  { [ "$sent" -gt 0 ] && [ "$sent" -le "$1" ]; } || fail "$sent requests for $files files; the limit is $1"
}

if [ "$TRAINFS_FORM" = full ]; then
  write_policy ""
  costs $((20 * files)) form plain
  costs $((files / 6)) unchanged True
fi
write_policy "deltas = true"
costs $((20 * files)) form base
costs $((files / 6)) unchanged True
echo changed >"$mnt/tree/1/1"
echo new >"$mnt/tree/2/new"
rm "$mnt/tree/3/1"
mv "$mnt/tree/4/1" "$mnt/tree/5/moved"
costs $((files / 3)) form delta
backup restore --class normal --to "$WORK/restored"
diff -r "$mnt/tree" restored/tree
