# A stored backup with a manifest of version 3 is restored into a new cluster, but only at feature level 13 and with the admin key.
# Full only: it starts a cluster with keys, and upgrades it.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It only receives the files.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
# shellcheck source=test/lib/buckets/released_trees.sh
. "$ROOT/test/lib/buckets/released_trees.sh"
tar --numeric-owner -xpf "$ROOT/test/samples/backups3.tar.xz"
up_options=(--auth --feature-level 12)
mount_options=key=$cluster/keys/admin.key
start_cluster 1
write_policy_with_password
restore=(backup -p "$policy" restore --class normal)

says 95 "cannot restore 6 released files.*feature level 13" "${restore[@]}" --to "$mnt"
expect "" ls -A "$mnt"
"$tfs" upgrade "$mnt"
TRAINFS_KEY=$cluster/keys/client.key says 1 "cannot restore 6 released files.*admin" "${restore[@]}" --to "$mnt"
says 0 "no agent has the bucket 'corpus'" "${restore[@]}" --to "$mnt"
released_equal "$mnt" expected
expect plain cat "$mnt/plain"
