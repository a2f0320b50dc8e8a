# A disk that dies under an idle OSS is noticed, named by health, also after a failover, and rebuilt on other OSTs.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/disks.sh
. "$ROOT/test/lib/faults/disks.sh"
give_disks ost3
start_racks 4
"$tfs" set_param rebuild-after=1 "$mnt"
"$tfs" setstripe -i 3 "$mnt/old1"
write_files old
grep -qx 3 <(osts_of "$mnt/old1") || fail "OST 3 has no copy"

kill_disk ost3
await_fault ost3 "reads fail: Input/output error"
expect 1 metric ost3 trainfs_ost_disk_failed
promptly write_files new
until_true 90 health_says 'OSTs up: 3 of 4.*healthy chains: ([0-9]+) of \1\)'
await_equal_replicas 3 --without ost3
all_reads_back

minicluster stop "$(await_leader)"
await_fault ost3 "Input/output error"
minicluster start mds
"$tfs" ost lost 3 "$mnt"
await_healthy
