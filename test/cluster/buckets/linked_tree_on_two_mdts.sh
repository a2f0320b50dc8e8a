# A striped linked directory with a folder on each MDT is imported, read, refreshed, restriped, exported and unlinked.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
up_options=(--mdts 2)
start_cluster 3 "$mnt" "$WORK/other"
data=$mnt/data other=$WORK/other/data
folders=(. near far new/deep)
for folder in "${folders[@]}"; do
  mkdir -p "tree/$folder"
  for name in {1..12}; do seq -f "$folder/$name %g" $((name * 500)) >"tree/$folder/$name"; done
done
put_tree "" tree
bucket_settings='export = true'
start_agent
"$tfs" mkdir -c 2 "$data"
"$tfs" mkdir -i 0 "$data/near"
"$tfs" mkdir -i 1 "$data/far"
totals() { fields "buckets.0.totals.files buckets.0.totals.released_files" bucket status --scan "$mnt"; }
changes() { fields "created replaced removed conflicts" bucket refresh "$data"; }
reads_with() { s3_reset && diff -r tree "$other" && expect "$1" s3_count get; } # DOWNLOADS
both_mdts_have() { expect 2 eval "for file in $*; do $tfs getstripe -m \$file; done | sort -u | wc -l"; }

expect 48 fields created bucket link --merge "$data" corpus
both_mdts_have "$data"/{1..12}
expect "48 48" totals
expect 0 s3_count get
reads_with 48
expect "0 0 0 0" changes

echo "-- refresh"
change_objects() { # REPLACED DELETED CREATED
  for folder in "${folders[@]}"; do
    for name in $1 $3; do
      echo "$folder/$name again" >>"tree/$folder/$name"
      put_object "$(realpath --relative-to=tree "tree/$folder/$name")" "tree/$folder/$name"
    done
    for name in $2; do
      delete_object "$(realpath --relative-to=tree "tree/$folder/$name")"
      rm "tree/$folder/$name"
    done
  done
}
change_objects "1 2 3" "4 5 6" "13 14 15"
expect "12 12 12 0" changes
reads_with 24

echo "-- names move to the other MDT"
"$tfs" bucket release "$data"
s3_reset
"$tfs" migrate -m 1 -d "$data/near"
"$tfs" migrate -m 0,1 -d "$data/far"
expect 0 s3_count get
expect "0 0 0 0" changes
change_objects "7 8 9" "10 11 12" ""
# The files of moved names are conflicts, which the user resolves.
"$tfs" bucket refresh "$data" 2>conflicts
for name in near/7 near/10; do
  grep -q "$name.*on another MDT" conflicts || fail "$(cat conflicts)"
done
grep -oP "conflict at '\K(near|far)/(7|8|9|10|11|12)(?='.*on another MDT)" conflicts | env -C "$data" xargs rm
expect 0 fields conflicts bucket refresh "$data"
reads_with 36

echo "-- export"
for folder in "${folders[@]}"; do
  for name in 1 2 3 result{1..3}; do echo more | tee -a "tree/$folder/$name" >>"$data/$folder/$name"; done
done
s3_reset
expect 24 fields files bucket export "$data"
expect 0 s3_count delete
for key in $(cd tree && find . -type f -printf '%P\n'); do get_object "$key" | cmp - "tree/$key"; done
expect "0 0 0 0" changes
expect 48 fields files bucket release "$data"
expect_soon "48 48" totals
"$tfs" fsck "$mnt"

echo "-- unlink"
s3_reset
expect 48 fields files_loaded bucket unlink --load "$data"
expect 48 s3_count get
stop_agent
diff -r tree "$other"
"$tfs" fsck "$mnt"
rm -r "$data"
until_true 60 no_objects
