# An OST loses its whole index, and is replaced in its parity groups before it returns. It releases its fragments all the same.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas manager # Only an OSS fails.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 8
"$tfs" set_param scrub-rate=1G chains-per-ost=1 "$mnt"
put_encoded 16M file
save_fragments
index=$(holders file 4) fragment=$(fragment_file file 4)

take_down "$index"
rm "$cluster/ost$index"/index/{data.mdb,marks}
await_offline "$index"
until_true 30 "$tfs" ost lost "$index" "$mnt"
expect_soon "" of_groups "member['ost'] if member['ost'] == $index else None"
"$tfs" ost found "$index" "$mnt"
bring_up "$index"

until_true 60 test ! -e "$fragment"
expect_soon "0 1 2 3 4 5" stored_parts file
"$tfs" scrub start --wait "$mnt"
await_saved_fragments
check_reads read file
await_healthy
fsck_is_clean
