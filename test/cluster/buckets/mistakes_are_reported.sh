# An operator's mistakes are reported, and cost no file: a mistyped url, a quota, links in an export, read-only credentials,
# and a drop that would reach a clone.
# Full only: it starts the agent several times.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
start_cluster 1
data=$mnt/data
use_prefix() { stop_agent && bucket_url=s3://bucket/$1 && start_agent; }
for prefix in texts moved; do put_object $prefix/a <(echo first); done
put_object unrelated/b <(echo second)
for prefix in texts moved similar; do put_object $prefix/README <(echo read); done
bucket_url=s3://bucket/texts
bucket_settings="export = true
$(bucket_table empty s3://bucket/nothing)
$(bucket_table limited s3://bucket/unrelated)"
start_agent

echo "-- link"
mkdir -m 1777 "$data"
says 0 "2 objects (11 B); 2 files created" bucket link "$data" corpus
expect 644 stat -c %a "$data/a"
says 0 "s3://bucket/nothing/ has no objects" bucket link "$mnt/empty" empty
install -d -o 1234 "$mnt/limited"
"$tfs" setquota -u 1234 -I 1 "$mnt"
says 122 "exceed a trainfs quota of user 1234" bucket link "$mnt/limited" limited

echo "-- a changed url"
use_prefix txets
says 22 "is now s3://bucket/txets/, which has no objects" bucket link "$data" corpus
use_prefix unrelated
says 22 "lacks 2 of the 2 keys in a sample" bucket link "$data" corpus
use_prefix similar
says 22 "lacks 1 of the 2 keys in a sample, such as 'a'" bucket link "$data" corpus
expect "README a" xargs < <(LC_ALL=C ls "$data")
use_prefix moved
says 0 "is now s3://bucket/moved/" bucket link "$data" corpus
expect first cat "$data/a"

echo "-- names that get no object"
mkdir -p "$data/ck/sub"
echo weights >"$data/ck/step"
"$tfs" bucket export "$data/ck"
ln "$data/ck/step" "$data/ck/latest"
says 31 "ck/latest': not exported: it is a hard link .* 'ck/step'" bucket export "$data/ck"
says 31 '"complete": *false' bucket export --json "$data/ck/latest"
mkdir "$data/ck/sub/ck"
mv "$data/ck/latest" "$data/ck/sub/ck/step" # Its path ends with the key.
says 31 "sub/ck/step': not exported" bucket export "$data/ck/sub"
echo more >>"$data/ck/step"
says 31 "^$data/ck/step$" bucket export -v "$data/ck/sub"
says 0 "nothing to do for 1" bucket export "$data/ck/step"
echo weights >"$data/model"
ln "$data/model" "$mnt/model" # Its path ends with the key too.
says 0 "^exported 1 file (8 B)$" bucket export "$data/model"
says 31 "not exported: it is a hard link" bucket export "$mnt/model"
ln -s a "$data/soft"
says 22 "not exported: it is a symbolic link" bucket export "$data/soft"
mkdir "$data/special"
mv "$data/soft" "$data/special"
mkfifo "$data/special/pipe"
says 22 ", 2 failed" bucket export "$data/special"

echo "-- a snapshot has nothing to export"
"$tfs" snapshot create "$data" kept >/dev/null
expect 0 fields buckets.0.totals.dirty_files bucket status --scan "$data"
expect False fields dirty hsm_state "$data/.snapshots/kept/ck/step"

echo "-- credentials that may not write"
echo new >"$data/new"
s3_fault deny kind=put
says 13 "access is denied.*s3:PutObject" bucket export "$data/new"
says 0 "^exports of new files: failed tasks: 1;" bucket status "$data"
has_finding notice:bucket_task_failed || fail "tfs health lacks the failed export of a new file"
expect corpus fields buckets.0.bucket bucket status "$mnt"
echo again >>"$data/ck/step"
says 13 "access is denied.*s3:PutObject" bucket export "$data/ck/step"
expect 0 agent_metric 'trainfs_bucket_agent_problem{bucket="corpus"}'
says 0 "remedy: correct that cause" bucket status "$data"
s3_clear

echo "-- a drop"
"$tfs" bucket release -q "$data/a"
"$tfs" clone "$data/a" "$mnt/clone"
says 16 "outside the linked directory: $mnt/clone" bucket unlink --drop "$data"
expect first cat "$mnt/clone"
says 0 "new or renamed files" bucket unlink --drop "$data"
[ ! -e "$data/a" ] || fail "a released file stays"
expect first cat "$mnt/clone"

echo "-- files without a link, as after the restore of a backup"
"$tfs" clone "$data/.snapshots/kept/README" "$data/README"
says 16 "the linked directory is no longer known, and --drop would remove 1 file " bucket unlink --drop corpus "$mnt"
use_prefix unrelated
says 22 "files refer to the bucket corpus, .* lacks 1 of the 1 key " bucket link --merge "$data" corpus
[ -e "$data/README" ] || fail "a wrong url has removed a file"
says 0 "removed 1 file" bucket unlink --drop --force corpus "$mnt"
says 0 "1 file created" bucket link --merge "$data" corpus

echo "-- the version of a deleted object shows that the url is right"
"$tfs" snapshot create "$data" later
says 0 "removed 1 file" bucket unlink --drop --force corpus "$mnt"
"$tfs" clone "$data/.snapshots/later/b" "$data/b"
put_object unrelated/c <(echo third)
delete_object unrelated/b
says 7 "would remove 1 of 1 file" bucket link --merge "$data" corpus
says 0 "1 file created" bucket refresh --force "$data"
