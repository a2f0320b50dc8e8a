# A short fragment has the last good copy of a block, and the thin device below its OST is full, so each sync fails. The
# fragment stays, and the scrub reports it. Once there is space, the repaired fragment is right on the device too.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas manager # Neither takes part in a repair.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
[ -e /dev/loop-control ] || skip "there are no loop devices"
start_nodes 7
"$tfs" set_param scrub-rate=1G "$mnt"
put_encoded 16M file
save_fragments
index=$(holders file 0) fragment=$(fragment_file file 0)
ost=$cluster/ost$index saved=$WORK/saved/${fragment##*/} prefix_bytes=1000001

minicluster stop "ost$index"
truncate -s $prefix_bytes "$fragment"
mkdir pool
mount -t tmpfs -o size=300M pool pool
truncate -s 256M pool/device
mkfs.ext4 -q -b 4096 -E lazy_itable_init=0 -d "$ost" pool/device
fallocate -l 256M pool/device # The journal and the inodes must stay writable.
mount -o loop pool/device "$ost"
after_stop+=("umount -ql $ost" "umount -ql $WORK/pool")
rmdir "$ost/lost+found"
bring_up "$index"
await_healthy
sync -f "$ost"
fstrim "$ost"
! cat /dev/zero >pool/filler 2>/dev/null || fail "the pool has no limit"
for number in 1 2; do flip_bit "$(fragment_file file $number)" 70000; done

for _ in 1 2; do
  refused 1 file "$tfs" scrub start --wait "$index" "$mnt"
  cmp -n $prefix_bytes "$fragment" "$saved"
done
grep -q 'fdatasync: No space left\|write-back: No space left' "$cluster/log/ost$index.log" || fail "no sync has failed"
await_degraded

rm pool/filler
"$tfs" scrub start --wait "$index" "$mnt"
"$tfs" scrub start --wait "$mnt"
await_saved_fragments
dd if="$fragment" iflag=direct bs=1M status=none | cmp - "$saved"
minicluster remount "$mnt"
check_reads read file
