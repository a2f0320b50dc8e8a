# A file is restriped, gets copies and changes pools under two writers and two readers, while processes are killed at
# random. This runs test/long/move_faults.py. The short form kills no mount, because each such kill costs a lease.
# Duration: 20 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
seeded
TRAINFS_BUILD=$build python3 "$ROOT/test/long/move_faults.py" "$WORK" --seed "$seed" --moves "$(by_form 6 100)" \
  --mds "$(by_form 1 3)" --faults "$(by_form tfs,ost tfs,mover,mds,ost,client)"
metadata_is_sound
