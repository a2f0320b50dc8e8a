# MinIO on loopback, in place of the SeaweedFS of test/lib/backup/s3.sh. buckets.sh sources this for TRAINFS_S3=minio.
# shellcheck shell=bash disable=SC2154,SC2034
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
need_program minio minio-server
s3_server=http://127.0.0.1:8333
s3_bucket=$s3_server/bucket
export TRAINFS_S3_ID=test-id TRAINFS_S3_SECRET=secret-key # MinIO refuses short ones.

start_s3() {
  [ -n "${TRAINFS_OWN_NETWORK:-}" ] || fail "start_s3 needs in_own_network"
  unset http_proxy HTTP_PROXY https_proxy HTTPS_PROXY "${!MINIO_@}"
  printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n' $TRAINFS_S3_ID $TRAINFS_S3_SECRET >"$WORK/credentials"
  mkdir "$WORK/s3"
  # MINIO_CI_CD lets it use the root disk, and reserve less memory.
  HOME=$WORK MINIO_ROOT_USER=$TRAINFS_S3_ID MINIO_ROOT_PASSWORD=$TRAINFS_S3_SECRET MINIO_CI_CD=on MINIO_API_REQUESTS_MAX=2048 \
    MINIO_UPDATE=off MINIO_CALLHOME_ENABLE=off MINIO_BROWSER=off \
    minio server --quiet --address "${s3_server#http://}" "$WORK/s3" >"$WORK/minio.log" 2>&1 &
  s3_pid=$!
  after_stop+=(stop_s3)
}
stop_s3() { kill -KILL "$s3_pid"; }
