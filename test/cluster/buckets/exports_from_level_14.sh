# Exported files are protected at feature level 14 too. After the upgrade and a refresh, they can be rotated.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
start_bucket_server versioned
up_options=(--feature-level 14)
start_cluster 1
data=$mnt/data
save() { cat >"$data/$1" && sync "$data/$1" && "$tfs" bucket export -q "$data/$1"; }

put_object sample <(echo sample)
bucket_settings='export = true'
start_agent
"$tfs" bucket link "$data" corpus
save model <<<draft
for name in model deleted; do
  save $name <<<first
  "$tfs" hsm_release "$data/$name"
done
old=$(object_version deleted)
delete_object deleted
"$tfs" bucket refresh "$data"
delete_object deleted "$old"
expect first cat "$data/deleted"

old=$(object_version model)
mv "$data/model" "$data/previous"
fails_with conflict save model <<<second
until_true 60 "$tfs" upgrade "$mnt"
"$tfs" bucket refresh "$data"
save model <<<second
delete_object model "$old"
expect second get_object model
expect first cat "$data/previous"
