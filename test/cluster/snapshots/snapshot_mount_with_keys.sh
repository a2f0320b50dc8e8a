# A snapshot mount works with each kind of restricted key, gives it no more than its rights, and ends with the key.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshot_mounts.sh
. "$ROOT/test/lib/harness/snapshot_mounts.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
cluster_keeps keys
short_form_without mds-replicas copies manager
start_cluster 2
team=$mnt/team v1=/team/.snapshots/v1
install -d -o 2001 "$team" "$team/sub"
head -c 200000 /dev/urandom >original
install -m 644 original "$team/public"
install -m 600 original "$team/roots"
install -m 600 -o 2001 original "$team/users"
install -m 711 /bin/true "$team/program"
install -d -m 700 "$team/closed"
"$tfs" snapshot create "$team" v1 >/dev/null
denied() { fails_with "Permission denied" "$@"; }

echo "-- a read-only key for the snapshot alone"
mount_snapshot $v1 "$WORK/limited" "key=$(make_key limited --path $v1 --read-only)"
for _ in 1 2; do cmp original "$WORK/limited/roots"; done
expect 1 counter "$WORK/limited" request.open
fails_with "needs a key that reaches the whole snapshot" \
  mount_snapshot $v1/sub "$WORK/inside" "key=$(make_key inside --path $v1/sub)"

echo "-- a key for one user, and a disk cache that another key has filled"
cache=cache_dir=$WORK/cache,cache_size=64M
mount_snapshot $v1 "$WORK/filler" "$cache"
"$tfs" warmup "$WORK/filler/roots" >/dev/null
umount "$WORK/filler"
user_key=$(make_key user --uid 2001 --gid 3001)
mount_snapshot $v1 "$WORK/user" "key=$user_key,$cache"
for name in public users; do cmp original "$WORK/user/$name"; done
"$WORK/user/program"
denied cat "$WORK/user/roots"
denied ls "$WORK/user/closed"
expect 1 counter "$WORK/user" request.open
chmod 700 "$team"
chown 0 "$team"
"$tfs" snapshot create "$team" closed >/dev/null
chmod 755 "$team"
denied mount_snapshot /team/.snapshots/closed "$WORK/closed" "key=$user_key"

echo "-- root squash checks each open"
mount_snapshot $v1 "$WORK/squashed" "key=$(make_key squashed --root-squash)"
as_user cmp - "$WORK/squashed/users" <original
for name in users roots; do denied cat "$WORK/squashed/$name"; done
cmp original "$WORK/squashed/public"
expect "closed program public roots sub users" as_user sh -c "cd $WORK/squashed && echo *"

echo "-- a restricted key sees only the names of its own mounts"
minicluster mount "$WORK/ordinary" -o "key=$user_key" >/dev/null
expect_soon 3 mounts_of "$team" v1
grep -q "mounted at $(hostname):$WORK/user and 2 more$" <("$tfs" snapshot list "$WORK/ordinary/team") ||
  fail "$("$tfs" snapshot list "$WORK/ordinary/team")"

echo "-- a revoked key loses the pin and the caches"
"$tfs" key revoke limited "$mnt" >/dev/null
is_refused() { ! cat "$WORK/limited/roots" >/dev/null 2>&1; }
until_true 60 is_refused
denied cat "$WORK/limited/roots"
expect_soon 2 mounts_of "$team" v1
