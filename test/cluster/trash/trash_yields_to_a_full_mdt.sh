# A job creates and removes files with data on the MDT, for five times the size of its disk. No call fails, and what
# another user has removed can still be restored.
# Full only: an MDT needs a reserve of 64 MiB, so the job writes more than 1 GiB through the MDS.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas copies manager # It fills the disk of one MDS.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
disk_mib=384
keep_in_memory "$cluster"
mkdir "$cluster/mds0"
mount -t tmpfs -o size=${disk_mib}M trainfs-small "$cluster/mds0" || skip "no tmpfs can be mounted"
after_stop+=("umount -l $cluster/mds0")
start_with_trash 1
"$tfs" setstripe -E 64K -L mdt -E -1 "$mnt"
install -d -o 2001 "$mnt/run"
write_tree() { # DIRECTORY [as_user]: of 4 MiB
  "${@:2}" mkdir "$1"
  head -c 4M /dev/zero | "${@:2}" split -b 64K - "$1/"
}
write_tree "$mnt/dataset"
describe "$mnt/dataset" >before
rm -r "$mnt/dataset"

rounds=$((5 * disk_mib / 4))
for round in $(seq $rounds); do
  write_tree "$mnt/run/$round" as_user
  as_user rm -r "$mnt/run/$round"
done
expect "" entries "$mnt/run/1/aa"
expect "0 64 1" outcome restore "$mnt/run/$rounds"
expect "0 64 1" outcome restore "$mnt/dataset"
equals "$mnt/dataset" before
fsck_is_clean
