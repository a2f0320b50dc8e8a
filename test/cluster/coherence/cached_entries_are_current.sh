# Entries, attributes, ACLs and symlinks that the client caches itself, and entries that the kernel caches under a
# lease, show every change by either mount at once.
. "$ROOT/test/cluster/lib.sh"
command -v setfacl >/dev/null || skip "setfacl is not installed"
seeded
chmod 755 "$WORK"
start_cluster 1
variants=(lookupcache=none lookupcache=lease)
[ "$TRAINFS_FORM" = short ] || variants+=(uring=auto)
for options in "${variants[@]}"; do
  echo "-- $options"
  minicluster up --mount "$WORK/${options#*=}" -o "$options" >/dev/null
  python3 "$ROOT/test/lib/workloads/cached_entries.py" "$WORK/${options#*=}" "$mnt" "$seed"
  rm -r "${mnt:?}"/*
done
