# A session that has kept a write grant from before a snapshot cannot change the shared objects, also after the file has
# got its own. Writes through a mount with the same key go on. A clone's grant does not show later data of its source.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It decides which program gets which key.

up_options=(--auth)
mount_options=key=$cluster/keys/admin.key
start_cluster 2
mkdir "$mnt/team"
make_key reader --read-only >/dev/null
minicluster mount "$WORK/limited" -o "key=$(make_key limited --path /team)" >/dev/null
python3 -B "$ROOT/test/probe/kept_grants.py" "$build/test/probe/trainfs-probe" "$tfs" "$cluster" "$mnt" "$WORK/limited" \
  "$(mds_port)" || fail "a grant allows more or less than it should"
