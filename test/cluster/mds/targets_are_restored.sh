# The manual's procedures restore an MDT and an OST from copies. A copy of an MDT also works at a new address.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas copies # The backups must be the only other copies.
# shellcheck source=test/lib/harness/procedures.sh
. "$ROOT/test/lib/harness/procedures.sh"
up_options=(--mdts 2)
start_cluster 1
served_at() { sed -n 's/.*serving trainfs-MDT.... on //p' "$cluster/log/$1.log"; }

"$tfs" mkdir -i 0 "$mnt/local"
"$tfs" mkdir -i 1 "$mnt/remote"
echo kept | tee "$mnt/local/kept" >"$mnt/remote/kept"
sync "$mnt/local/kept" "$mnt/remote/kept"
mkdir "$WORK/backup"
halt TERM mds0 mdt1 ost0
cp -a "$cluster/mds0" "$WORK/backup/mdt0"
cp -a "$cluster/mdt1" "$cluster/ost0" "$WORK/backup"
for name in mds0 mdt1 ost0; do minicluster start $name; done
echo lost >"$mnt/local/lost"
sync "$mnt/local/lost" # If the create were still queued, its loss would fail later changes in that directory.
refused "still has a leader" trainfs-mds --force-new-cluster --listen=127.0.0.1:0 "$WORK/backup/mdt0"

lose_disk mds0
fsck_may_exit=117 # the object of the lost file remains
follow "Restore an MDT"
expect_soon kept ls "$mnt/local"
expect kept cat "$mnt/local/kept"

lose_disk ost0
follow "Restore an OST"
expect kept cat "$mnt/remote/kept"

# MDT1 moves, and MDT0 tells the others. Its former server is refused.
halt KILL mdt1
serve moved1 trainfs-mds --force-new-cluster --listen=127.0.0.1:0 "$WORK/backup/mdt1"
until_true 60 touch "$mnt/remote/moved"
minicluster start mdt1
until_true 60 in_log mdt1 "error: MDT0000 at .* refused to register this MDT: .* former member"
halt TERM mdt1

# The same old copy of MDT0 is restored again, at a new address. A replica at the known address leads the others to it.
known=$(address mds0)
lose_disk mds0
mkfs.trainfs --fsname=trainfs --mdt --replica "$cluster/mds0" >/dev/null
refused "this replica is empty" trainfs-mds --force-new-cluster "--listen=$known" "$cluster/mds0"
serve moved0 trainfs-mds --force-new-cluster --listen=127.0.0.1:0 "$WORK/backup/mdt0"
serve mds0 trainfs-mds "--listen=$known" "$cluster/mds0"
"$tfs" mds add "$known" "$(served_at moved0):/trainfs"
until_true 60 touch "$mnt/local/moved"
echo data >"$mnt/local/moved"
mv "$mnt/local/moved" "$mnt/remote/from-local"
expect data cat "$mnt/remote/from-local"
