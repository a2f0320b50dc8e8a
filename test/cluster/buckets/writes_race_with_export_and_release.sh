# Two mounts append to files that are exported and released all the time, while agents and leaders are killed.
# No write is lost, and each version in the bucket is a state that its file has had.
# Full only: it waits for elections, and for the sessions of killed agents.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
start_cluster 3 "$mnt" "$WORK/other"
seeded
data=$mnt/data
names=(a b c d)
record() { printf "%-$((1000 + $1 % 7 * 9000))s\n" "record $1"; } # NUMBER
mkdir wanted
for name in "${names[@]}"; do record 0 >"wanted/$name"; done
put_tree "" wanted
bucket_settings='export = true'
start_agent 0
start_agent 1
"$tfs" bucket link "$data" corpus
at_exit+=("touch $WORK/stop")

has_state() { [ -e stop ] || grep -q "$2" <("$tfs" hsm_state "$data/$1"); } # NAME PATTERN
append() { # NAME
  local number=0 mounts=("$mnt" "$WORK/other")
  until [ -e stop ]; do
    record $((++number)) >"record-$1"
    dd if="record-$1" of="${mounts[RANDOM % 2]}/data/$1" bs=64K oflag=append conv=notrunc,nocreat status=none
    cat "record-$1" >>"wanted/$1"
    md5sum <"wanted/$1" >>"states-$1"
    ((RANDOM % 4)) || cmp "wanted/$1" "${mounts[RANDOM % 2]}/data/$1"
    case $((RANDOM % 3)) in
      0) sleep "0.$((RANDOM % 4))" ;;
      1) until_true 300 has_state "$1" ') exists archived\|released' ;; # The next write races with the release.
      2) until_true 300 has_state "$1" released ;;
    esac
  done
}
repeat() { until [ -e stop ]; do "$tfs" bucket "$1" "$data" >>"$1.log" 2>&1 || sleep 0.05; done; } # VERB
jobs=()
for name in "${names[@]}"; do
  md5sum <"wanted/$name" >"states-$name"
  append "$name" &
  jobs+=($!)
done
for verb in export release; do
  repeat $verb &
  jobs+=($!)
done

# Only a release makes an agent download a file again.
has_cycled() {
  kill -0 "${jobs[@]}" || fail "a writer has failed"
  (($(s3_count put) >= 3 && $(s3_count get) >= 3))
}
is_held() { (($(s3_count held) > 0)); }
cycle() { s3_reset && until_true 120 has_cycled; }
until_true 120 has_cycled
for round in 1 2 3 4; do
  cycle
  # The proxy keeps a transfer in flight: an upload that has or has not arrived, or half of a download.
  case $round in
    1 | 4) s3_fault hold-reply kind=put ;;
    2) s3_fault hold kind=put ;;
    3) s3_fault stall kind=get ;;
  esac
  until_true 120 is_held
  victims=(agent0 agent1)
  ((round % 2)) || victims=("$(await_leader)" "agent$((RANDOM % 2))")
  echo "-- killing ${victims[*]} after $SECONDS s"
  for victim in "${victims[@]}"; do minicluster kill "$victim"; done
  s3_clear
  for victim in "${victims[@]}"; do minicluster start "$victim"; done
  expect 0 s3_count delete
done
cycle
touch stop
for job in "${jobs[@]}"; do wait "$job"; done
! grep conflict export.log || fail "an export has taken its own object for a conflict"

diff -r wanted "$data"
until_true 60 "$tfs" bucket export "$data"
until_true 60 "$tfs" bucket release "$data"
expect 4 released_files "$data"
expect 0 s3_count delete
s3_reset
diff -r wanted "$WORK/other/data"
expect 4 eval 's3_keys get | wc -l'
for name in "${names[@]}"; do
  get_object "$name" | cmp - "wanted/$name"
  versions=$(s3_request GET "" "versions&prefix=$name" | grep -oP '<VersionId>\K[^<]+')
  for version in $versions; do
    sum=$(get_object "$name" "$version" | md5sum)
    grep -qxF "$sum" "states-$name" || fail "version $version of $name has data that the file never had"
  done
done

echo "-- an export overtakes a refresh that has seen an older object"
put_object a <(echo theirs)
s3_fault hold-reply kind=head key=a times=1
"$tfs" bucket refresh "$data" &
expect_soon 1 s3_count held
delete_object a
echo ours >"$data/a"
until_true 60 "$tfs" bucket export "$data/a"
until_true 60 "$tfs" hsm_release "$data/a" # Now only the MDS keeps the refresh from replacing it.
s3_clear
wait $!
expect ours cat "$data/a"
"$tfs" fsck "$mnt"
