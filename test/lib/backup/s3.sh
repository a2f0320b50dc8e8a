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
  claim_grpc_ports
  # By default it creates seven volumes at once, and writes fail while it waits to create the second.
  WEED_MASTER_VOLUME_GROWTH_COPY_1=1 weed server -dir="$WORK/s3" -ip=127.0.0.1 -ip.bind=127.0.0.1 -s3 -s3.config="$WORK/s3.json" -volume.max=100 \
    -master.volumeSizeLimitMB=256 -master.telemetry=false -master.peers=none -s3.port.iceberg=0 \
    -master.port.grpc=$s3_grpc -volume.port.grpc=$((s3_grpc + 1)) -filer.port.grpc=$((s3_grpc + 2)) -s3.port.grpc=$((s3_grpc + 3)) \
    -filer.localSocket="/tmp/seaweedfs-filer-$s3_grpc.sock" -s3.localSocket="/tmp/seaweedfs-s3-$s3_grpc.sock" >"$WORK/weed.log" 2>&1 &
  exec {s3_lock}>&-
  s3_pid=$!
  after_stop+=(stop_s3)
}
stop_s3() {
  rm -f /tmp/seaweedfs-{master-grpc,filer,s3}-"$s3_grpc".sock "/tmp/seaweedfs-volume-grpc-$((s3_grpc + 1)).sock" \
    "/tmp/seaweedfs-filer-grpc-$((s3_grpc + 2)).sock" "/tmp/seaweedfs-s3-grpc-$((s3_grpc + 3)).sock"
  kill -KILL "$s3_pid"
}

# The parts of SeaweedFS talk through sockets in /tmp that are named after their gRPC ports. Two servers with the same
# ports would therefore mix their data, even in different network namespaces. The server inherits the lock.
claim_grpc_ports() {
  for ((s3_grpc = 2000; s3_grpc < 3000; s3_grpc += 4)); do
    exec {s3_lock}>"/run/lock/trainfs-s3-$s3_grpc"
    ! flock -n "$s3_lock" || return 0
    exec {s3_lock}>&-
  done
  fail "too many S3 servers are running"
}

# await_s3: creates $s3_bucket as soon as the server is ready.
await_s3() {
  until_true 120 curl --silent --output /dev/null $s3_server
  until_true 120 make_bucket
}
make_bucket() { grep -q "created bucket" <(timeout 10 weed shell -master="127.0.0.1:9333.$s3_grpc" <<<"s3.bucket.create -name bucket" 2>&1); }
