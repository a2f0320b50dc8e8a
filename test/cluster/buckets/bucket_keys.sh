# Who may restore, release and export a file: read-only, directory-limited, root-squashing and single-user keys, and
# ordinary users of a mount that has the admin key. Only the admin key can set an origin. A test client acts as the agent.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It decides which program gets which key.

up_options=(--auth)
mount_options=key=$cluster/keys/admin.key
start_cluster 1
"$tfs" setstripe -E 64K -L mdt -E -1 "$mnt"
mkdir -m 755 "$mnt/team" "$mnt/outside"
mkdir -m 700 "$mnt/team/closed"
{
  make_key read-only --read-only
  make_key directory --path /team
  make_key squash --root-squash
  make_key user --uid 1000 --gid 1000 --groups 1000
} >/dev/null

python3 -B "$ROOT/test/probe/bucket_keys.py" "$build/test/probe/trainfs-probe" "$tfs" "$cluster" "$mnt" "$(mds_port)" ||
  fail "a key or a user may do more or less than it should"

audited() { # EVENT KEY TEXT
  grep -qE "audit: .*\"event\":\"$1\".*\"key\":\"$2\",.*\"action\":\"Session.bucketCall\".*$3" "$cluster"/log/mds0*.log ||
    fail "the audit log has no event '$1' for the key $2 with '$3'"
}
audited command admin importFiles
for key in client read-only directory squash user; do audited refused $key "needs an admin key"; done
