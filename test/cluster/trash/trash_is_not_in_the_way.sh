# statfs and fallocate count the trash as free space, and tfs df and health show it. A drain takes its space, and lost data
# in it makes nothing unhealthy.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies          # It fills small OSTs one by one.
short_form_without mds-replicas # More servers would slow the short form down.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"
keep_in_memory "$cluster"
small_osts 128 0 1 2
up_options=(--mdts 2 --ost-term 5)
start_with_trash --manager 3
await_osts_of_mdt1 0 1 2
"$tfs" set_param move-rate=4000 "$mnt"
"$tfs" mkdir -i 0 "$mnt/near"
"$tfs" mkdir -i 1 "$mnt/far"
head -c 60M /dev/urandom >pattern
save() { # OST MIB NAME
  "$tfs" setstripe -i "$1" "$mnt/$3"
  dd if=pattern of="$mnt/$3" bs=1M count="$2" conv=notrunc,fsync status=none
}
retire() { # OST
  timeout "$(scaled 120)" "$tfs" ost drain "$1" "$mnt"
  "$tfs" ost remove "$1" "$mnt"
  await_healthy
}

echo "-- an OST with the only copy of a removed file is lost"
save 2 1 far/doomed
rm "$mnt/far/doomed"
expect far/doomed entries "$mnt"
minicluster kill ost2
"$tfs" ost lost 2 "$mnt" >/dev/null
refused 1 "OST that is lost\|has nothing" "$tfs" trash restore "$mnt/far/doomed"
retire 2

echo "-- statfs"
# shows_free MIB: statfs shows that much more than the OSTs really have.
shows_free() {
  python3 - "$1" "$mnt" "$cluster"/ost{0,1} <<'PYTHON'
import shutil, sys
shown, *real = (shutil.disk_usage(path).free for path in sys.argv[2:])
sys.exit(abs(shown - sum(real) - (int(sys.argv[1]) << 20)) > 2 << 20)
PYTHON
}
save 0 60 near/live
save 0 1 near/small
save 1 60 far/large
until_true 60 shows_free 0
rm "$mnt/near/small" "$mnt/far/large"
until_true 60 shows_free 61

echo "-- tfs df and health"
shows_trash() { grep -q '^trash: .* entries, 61.0 MiB .* back to .* ago' <("$tfs" "$@" "$mnt"); }
until_true 60 shows_trash df -h
until_true 60 shows_trash health
await_healthy

echo "-- fallocate"
fallocate -l 130M "$mnt/near/allocated" # The OSTs have about 100 MiB.
fails_with "No space left" fallocate -l 200M "$mnt/far/allocated"
rm -f "$mnt"/{near,far}/allocated
expect far/large entries "$mnt/far/large"

echo "-- a drain needs the space of the trash"
retire 0
expect "" entries "$mnt/far/large"
minicluster remount "$mnt"
cmp pattern "$mnt/near/live"
# The removed file on the drained OST has moved or was purged.
if "$tfs" trash restore "$mnt/near/small"; then cmp -n 1M pattern "$mnt/near/small"; fi
fsck_is_clean
