# What link and unlink refuse, and how they end, with two MDTs, without a mount and across an election. Health follows.
# Full only: it waits for several timeouts of the agents.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
up_options=(--mdts 2)
start_cluster 1
fs=$(cluster_source)
"$tfs" mkdir -i 0 "$mnt/top" "$mnt/full"
"$tfs" mkdir -i 1 "$mnt/far"
data=$mnt/top/data
echo local >"$mnt/full/f000000"
fill_bucket "" 30 1000
put_object other/x <(echo x)

# ---- link ----
says 6 "no agent has the bucket 'corpus'" bucket link "$data" corpus
bucket_settings="$(bucket_table second s3://bucket/other/)"$'\n'"$(bucket_table missing s3://no-such-bucket/)"
start_agent
says 6 "only corpus, missing, second" bucket link "$data" typo
! said=$("$tfs" bucket link "$data" missing 2>&1) || fail "a missing bucket was linked"
[[ $said == *no-such-bucket* && ! -e $data ]] || fail "a failed probe: $said"
says 39 "is not empty" bucket link "$mnt/full" corpus
says 20 "Not a directory" bucket link "$mnt/full/f000000" corpus
says 2 "No such file" bucket link "$mnt/no/parent" corpus
"$tfs" snapshot create "$mnt/full" old >/dev/null
says 30 "belongs to a snapshot" bucket link "$mnt/full/.snapshots/old" corpus

s3_fault hold kind=list skip=1 # after the probe
"$tfs" bucket link "$fs/top/data" corpus &
interrupted=$!
until_true 60 test -d "$data"
kill $interrupted
! wait $interrupted || fail "link has not waited for its listing"
s3_clear
says 0 "has no versioning" bucket link "$fs/top/data" corpus
expect 31 released_files "$data"
says 17 "is linked to $data" bucket link "$mnt/again" corpus
says 17 "is linked to the bucket 'corpus'" bucket link "$data" second
says 22 "is inside" bucket link "$data/sub" second
says 22 "is above" bucket link --merge "$mnt/top" second
says 2 "not a linked directory" bucket refresh "$mnt/top"

killed=$(await_leader)
minicluster kill "$killed"
put_object late <(echo late)
expect 1 fields created bucket refresh corpus "$fs"
minicluster start "$killed"

# ---- conflicts, and a link without a directory ----
echo mine >"$mnt/full/x"
expect 1 fields conflicts bucket link --merge "$mnt/full" second
expect mine cat "$mnt/full/x"
until_true 60 has_finding notice:bucket_conflicts
"$tfs" bucket unlink -q "$mnt/full"
"$tfs" bucket link -q "$mnt/far/gone" second
rm -r "$mnt/far/gone"
until_true 60 has_finding degraded:bucket_directory_removed
says 0 "directory  removed" bucket status second "$fs"
says 2 "was removed" bucket refresh second "$fs"
says 0 "^unlinked second$" bucket unlink second "$fs"
says 0 "is not linked, and no file refers to it" bucket unlink second "$fs"

# ---- unlink finds files that have left the directory ----
"$tfs" snapshot create "$data" kept >/dev/null
mv "$data/late" "$mnt/far/moved"
ln "$data/d000/f000001" "$mnt/full/second-name"
cat "$data/d000/f000000" >/dev/null
"$tfs" bucket release -q "$data"
"$tfs" bucket load -q "$data/d000/f000002"
says 16 "63 files .*, 32 of them in snapshots" bucket unlink corpus "$fs"
says 16 "outside the linked directory: $mnt/far/moved" bucket unlink --drop "$data"
says 16 "outside the linked directory: $fs/full/second-name" bucket unlink --drop corpus "$fs"
says 16 "63 files" bucket unlink corpus "$fs"
says 0 "released files in snapshots: 32; they stay readable only while" bucket unlink --drop --force corpus "$fs"
expect "$data/d000/f000002" find "$data" "$mnt/far" "$mnt/full/" -type f ! -name x ! -name f000000
expect late cat "$data/.snapshots/kept/late"

stop_agent
says 6 "no agent has the bucket" bucket load "$data/.snapshots/kept/other"
until_true 60 has_finding degraded:bucket_no_agent
says 6 "no agent has the bucket" bucket unlink --load corpus "$fs"
start_agent
"$tfs" bucket unlink -q --load corpus "$fs"
stop_agent
expect 0 released_files "$data/.snapshots/kept"
expect x cat "$data/.snapshots/kept/other/x"
expect "" bucket_findings
