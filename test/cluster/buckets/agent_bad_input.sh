# The agent reports wrong settings and keys that cannot be paths by name. A failed listing removes nothing. Reads outlast
# a bucket that throttles or breaks off, and never return other bytes than those of the imported version.
# Full only: it waits for several timeouts and retries
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
start_bucket_server
start_cluster 2
data=$mnt/data log=$cluster/log/agent0.log

echo "-- the configuration"
printf '[bucket.a]\nurl = "s3://b"\naws_secret_access_key = "hunter2"\n' >secret.toml
fails_with "name it with credentials-file" minicluster start agent1 --config secret.toml
fails_with "needs --config FILE" minicluster start agent1
printf '[bucket.a]\nurl = "s3://b"\ncredentials-file = "absent"\n' >absent.toml
fails_with "$WORK/absent: no such file" "$agent" --config absent.toml --check-config

echo "-- buckets that do not work"
sed 's/= secret/= hunter2/' credentials >wrong.credentials
bucket_settings="timeout = 3
$(bucket_table wrong | sed 's|/credentials|/wrong.credentials|')
$(bucket_table nobody | sed '/^credentials-file/d')
$(bucket_table missing s3://no-such-bucket)
$(bucket_table down | sed 's/:8334/:8335/')
$(bucket_table other s3://bucket/other)"
bucket_url=s3://bucket/main
start_agent
fails_with "bucket wrong: s3://bucket/: the credentials are wrong; check $WORK/wrong.credentials" "$tfs" bucket link "$data" wrong
fails_with "there are no credentials" "$tfs" bucket link "$data" nobody
fails_with "the bucket no-such-bucket does not exist" "$tfs" bucket link "$data" missing
fails_with "cannot reach http://127.0.0.1:8335" "$tfs" bucket link "$data" down
s3_fault region
fails_with "is not in the region us-east-1" "$tfs" bucket link "$data" corpus
s3_clear
[ ! -e "$data" ] || fail "a failed link has left its directory"
! grep hunter2 "$log" || fail "the log has a secret"
expect 1 agent_metric 'trainfs_bucket_agent_problem{bucket="wrong"}'
cp credentials wrong.credentials
expect_soon 0 agent_metric 'trainfs_bucket_agent_problem{bucket="wrong"}'

echo "-- keys that cannot be paths"
head -c 20M /dev/urandom >large
for name in file dir/file gone changed missing waits; do put_object "main/$name" <(echo "$name"); done
put_object main/large large
put_object other/file <(echo other)
bad=(dir a//b ../up dir/./x .snapshots/x /root "$(printf 'n%.0s' {1..256})")
s3_list_also "${bad[@]/#/main/}"
"$tfs" bucket link "$data" corpus 2>notes
for key in "${bad[@]}"; do grep -qF "skipped the key '$key'" notes || fail "$key is not reported: $(cat notes)"; done
expect "changed dir file gone large missing waits" echo "$(cd "$data" && echo *)"
s3_clear
s3_list_also main/file/below
"$tfs" bucket refresh "$data"
[ -f "$data/file/below" ] || fail "a file hides a folder"
echo local >"$data/local"
s3_list_also main/local/below
"$tfs" bucket refresh "$data" 2>notes
grep -qF "skipped the key 'local/below'" notes || fail "a key below a local file is not reported"
s3_clear
"$tfs" bucket link "$mnt/other" other

echo "-- objects that are not as imported"
put_object main/changed <(echo CHANGED)
delete_object main/missing
s3_fault ignore-conditions
fails_with "Input/output error" cat "$data/changed"
s3_clear
fails_with "Input/output error" cat "$data/changed"
fails_with "Input/output error" cat "$data/missing"
grep -q "s3://bucket/main/changed: the object has changed" "$log" || fail "the changed object is not named"
grep -q "s3://bucket/main/missing: the object " "$log" || fail "the missing object is not named"
for fault in ignore-range deny archived; do
  s3_fault $fault kind=get
  fails_with "Input/output error" cmp large "$data/large"
  s3_clear
done

echo "-- responses that break off or stall"
s3_fault break kind=get times=3
s3_fault stall kind=get times=1
s3_reset
cmp large "$data/large"
expect 4 s3_count faults

echo "-- a bucket that throttles delays only its own released files"
s3_fault throttle key=main/
cat "$data/waits" >waited &
reader=$!
status=0
timeout -s KILL 2 cat "$data/dir/file" || status=$?
[ $status = 137 ] || fail "the reader has ended with status $status"
expect other cat "$mnt/other/file"
cmp large "$data/large"
kill_agent
bucket_settings=${bucket_settings/timeout = 3/timeout = 60} # Retries after timeouts would change the counts below.
start_agent
s3_clear
wait $reader
expect waits cat waited

echo "-- a listing that fails halfway"
fill_bucket main/many/ 1001 1
delete_object main/gone
s3_fault fail kind=list skip=1
fails_with "InternalError" "$tfs" bucket refresh "$data"
[ -e "$data/gone" ] || fail "a failed listing has removed a file"
s3_clear
s3_reset
last=$(list_objects main/ | sed -n '1000s|^main/||p') # of the first page
s3_list_also "main/$last/below"
"$tfs" bucket refresh "$data"
[ -f "$data/$last/below" ] || fail "the failed listing has taken the name $last for a file"
s3_clear
[ ! -e "$data/gone" ] || fail "the file of a deleted object stays"
expect 1001 grep -c . <(find "$data/many" -type f)
expect 2 s3_count list
expect CHANGED cat "$data/changed"

echo "-- a reload"
reload() { kill -HUP "$(minicluster pid agent0)"; }
cp agent0.toml good.toml
echo 'nonsense' >>agent0.toml
reload
until_true 60 grep -q "the old configuration stays" "$log"
sed 's|"s3://bucket/other"|"s3://bucket/elsewhere"|; s/^timeout = 60/refresh-every = "1s"/' good.toml >agent0.toml
reload
put_object main/timed <(echo timed)
expect_soon timed cat "$data/timed"
fails_with "was linked as s3://bucket/other/" "$tfs" bucket refresh "$mnt/other"
expect other cat "$mnt/other/file"
