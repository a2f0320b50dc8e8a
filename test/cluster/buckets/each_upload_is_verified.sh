# Each way to upload an object, also an export, leaves a checksum by which the agent finds a flipped bit.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
start_cluster 3
data=$mnt/data
downloads() { agent_metric "trainfs_bucket_agent_downloads_total{bucket=\"corpus\",result=\"$1\"}"; }

put_parts() { # KEY SIZE...
  local id size number=0 parts=
  id=$(s3_request POST "$1" uploads </dev/null | sed -n 's,.*<UploadId>\(.*\)</UploadId>.*,\1,p')
  for size in "${@:2}"; do
    number=$((number + 1))
    head -c "$size" /dev/urandom | tee -a "tree/$1" >part
    s3_request PUT "$1" "partNumber=$number&uploadId=$id" <part
    parts+="<Part><PartNumber>$number</PartNumber><ETag>$(md5sum <part | cut -c-32)</ETag></Part>"
  done
  s3_request POST "$1" "uploadId=$id" <<<"<CompleteMultipartUpload>$parts</CompleteMultipartUpload>" >/dev/null
}

mkdir tree
head -c 1000 /dev/urandom >tree/small
head -c 17M /dev/urandom >tree/large
put_tree "" tree
put_parts one-part 1000
put_parts two-parts 6M 1000
put_parts equal-parts 5300000 5300000 1000
put_parts unequal-parts 6M 5M 2M
bucket_settings=$'export = true\nverify-before-read = true'
start_agent
"$tfs" bucket link "$data" corpus
for name in small large; do tee tree/exported-$name <tree/$name >"$data/exported-$name"; done
sync "$data"/exported-*
"$tfs" bucket export "$data"
"$tfs" bucket release "$data"

echo "-- a flipped bit"
s3_fault flip kind=get
for file in "$data"/*; do fails_with "Input/output error" head -c 1 "$file"; done
expect 8 released_files "$data"
expect 0 downloads verified
(($(downloads corrupt) >= 8)) || fail "only $(downloads corrupt) downloads count as corrupt"
if [ "$TRAINFS_S3" = minio ]; then # SeaweedFS stores only the MD5.
  for name in small large; do
    grep -q "exported-$name: checksum mismatch.*CRC32C" "$cluster/log/agent0.log" || fail "exported-$name has no CRC"
  done
fi

echo "-- intact downloads"
s3_clear
"$tfs" bucket load "$data"
diff -r tree "$data"
expect 8 downloads verified
expect 0 downloads unverifiable
