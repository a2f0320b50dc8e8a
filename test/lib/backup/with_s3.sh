# WORK=DIRECTORY ROOT=CHECKOUT bash with_s3.sh COMMAND...: runs the command in a network namespace with an S3 server, and with
# restic in PATH. TRAINFS_TEST_BUCKET is the URL of a bucket, for the credentials in $WORK/credentials.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
# shellcheck source=test/lib/backup/s3.sh
. "$ROOT/test/lib/backup/s3.sh"
in_own_network "$0" "$@"
start_s3
trap stop_s3 EXIT
await_s3
TRAINFS_TEST_BUCKET=$s3_bucket "$@"
