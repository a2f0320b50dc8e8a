# An S3 server on loopback. Source this after backups.sh. Its ports are fixed, so call in_own_network first.
# shellcheck shell=bash disable=SC2154,SC2034
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
need_program weed seaweedfs
s3_server=http://127.0.0.1:8333
s3_bucket=$s3_server/bucket

# start_s3: the server keeps its data in $WORK/s3, and accepts $WORK/credentials. It ends after the cluster.
start_s3() {
  [ -n "${TRAINFS_OWN_NETWORK:-}" ] || fail "start_s3 needs in_own_network"
  unset http_proxy HTTP_PROXY https_proxy HTTPS_PROXY
  echo '{"identities": [{"name": "t", "credentials": [{"accessKey": "id", "secretKey": "secret"}], "actions": ["Admin", "Read", "Write", "List"]}]}' >"$WORK/s3.json"
  printf '[default]\naws_access_key_id = id\naws_secret_access_key = %s\n' secret >"$WORK/credentials"
  mkdir "$WORK/s3"
  weed server -dir="$WORK/s3" -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config="$WORK/s3.json" -volume.max=100 \
    -master.volumeSizeLimitMB=256 -master.telemetry=false >"$WORK/weed.log" 2>&1 &
  s3_pid=$!
  after_stop+=(stop_s3)
}
stop_s3() { kill -KILL "$s3_pid"; }

# await_s3: creates $s3_bucket as soon as the server is ready.
await_s3() {
  until_true 120 curl --silent --output /dev/null $s3_server
  until_true 120 make_bucket
}
make_bucket() { grep -q "created bucket" <(timeout 10 weed shell -master=127.0.0.1:9333 <<<"s3.bucket.create -name bucket" 2>&1); }
