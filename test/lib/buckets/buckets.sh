# An S3 server behind a proxy that counts requests and injects faults, and bucket agents that use it. A script starts with:
#
#   . "$ROOT/test/cluster/lib.sh"
#   . "$ROOT/test/lib/buckets/buckets.sh"
#   in_own_network "$0"
#   start_bucket_server            # or: start_bucket_server versioned
#   start_cluster 1                # meanwhile the server starts
#   put_object a/b FILE
#   start_agent
#   "$tfs" bucket link "$mnt/data" corpus
#
# The agents know s3://bucket/ as `corpus`. The functions for objects wait for the server, and bypass the proxy.
#
#   put_object KEY FILE            FILE can be /dev/stdin or <(COMMAND)
#   put_tree PREFIX DIRECTORY      every regular file in it, as PREFIX + its path
#   fill_bucket PREFIX COUNT BYTES PREFIXd000/f000000 and so on, 1,000 in a folder; each repeats its key and a newline
#   get_object KEY [VERSION]       prints the data; fails if there is no such object
#   head_object KEY                prints the headers; object_version KEY prints the version ID
#   delete_object KEY [VERSION]
#   list_objects [PREFIX]          prints the keys
#   s3_request METHOD KEY QUERY [HEADER:VALUE...]   any signed request; PUT and POST read their body from standard input
#
#   start_agent [ID]               the node agentID of the minicluster (default: 0), which logs to $cluster/log/agentID.log
#   stop_agent [ID], kill_agent [ID]
#   agent_metric NAME [ID]         the sum of the samples whose lines start with NAME; fails if there is none
#   $agent_settings                more lines for the top of the next agent's configuration, as in 'high-watermark = 50'
#   $bucket_settings               more lines for [bucket.corpus], as in 'export = true'; further tables may follow
#   bucket_table NAME [URL]        prints such a table. $bucket_url is the URL of `corpus`.
#
#   s3_count NAME [KEY]            requests by kind: list, get, head, put, post (start and end of a multipart upload), delete,
#                                  abort, other, all. Also bytes (downloaded), bytes_up, in_flight, peak, held and faults.
#   s3_keys KIND                   prints "COUNT KEY" for each key
#   s3_reset                       zeroes the counters
#   s3_delay MILLISECONDS          for each request
#   s3_fault ACTION [kind=KIND] [key=PART] [from=BYTE] [skip=N] [times=N]
#                                  for all matching requests after the first `skip`, or for `times` of them. The third page of
#                                  a listing and all later ones fail with `s3_fault fail kind=list skip=2`.
#                                  `from` matches the ranges that start at that offset or later.
#     refuse                         closes the connection
#     throttle, fail, deny           503 SlowDown, 500 InternalError, 403 AccessDenied
#     expire                         400 ExpiredToken
#     flip                           inverts one bit in the first byte of a download
#     archived, region               403 InvalidObjectState, 301 PermanentRedirect
#     hold, hold-reply               waits for s3_clear, before or after the server has executed the request
#     lose-reply                     closes the connection after the server has executed the request
#     break, stall                   sends half of the body, and then closes the connection or waits for s3_clear
#     ignore-conditions, ignore-range  drops If-Match and If-None-Match, or Range
#   s3_list_also KEY...            adds keys that SeaweedFS cannot store to each listing
#   s3_clear                       removes all faults and those keys, and lets held requests go on. The delay stays.
#
# SeaweedFS 4.18 is ready after about 5 s, and much later under load. It has versioning, ListObjectVersions and delete markers. It honours If-Match on
# GET, and If-Match and If-None-Match on PUT and CompleteMultipartUpload. It differs from S3 in these ways:
#   * It cannot store `a` beside `a/b`, and cleans up `a//b` and `a/../b`. Use s3_list_also.
#   * It lists a folder's keys together, so `c/d` comes before `c.x`.
#   * Its list of versions is not URL-encoded, and has a wrong ETag for an empty or large object from before the versioning.
#   * A PUT with versioning costs several times as much.
#
# With TRAINFS_S3=minio, the server is MinIO; see minio.sh.
# shellcheck shell=bash disable=SC2154,SC2034
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
case ${TRAINFS_S3:=seaweedfs} in
  seaweedfs)
    # shellcheck source=test/lib/backup/s3.sh
    . "$ROOT/test/lib/backup/s3.sh"
    ;;
  minio)
    # shellcheck source=test/lib/buckets/minio.sh
    . "$ROOT/test/lib/buckets/minio.sh"
    ;;
  *) fail "TRAINFS_S3 is '$TRAINFS_S3'; choose seaweedfs or minio" ;;
esac

# The first use may download Go, which is not possible in the test's own network. The lock keeps one test from
# running the program while another still writes it to Go's cache.
[ -n "${TRAINFS_S3_HELPER:-}" ] || TRAINFS_S3_HELPER=$(flock -o /run/lock/trainfs-s3helper \
  "$ROOT/deploy/go" --as-is -C "$ROOT/test/lib/buckets/s3helper" tool -n s3helper)
export TRAINFS_S3_HELPER
unset "${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null

agent=$build/src/bucket_agent/trainfs-bucket-agent
s3_proxy=http://127.0.0.1:8334
bucket_url=s3://bucket/
agent_settings=
bucket_settings=

# start_bucket_server [versioned]: returns at once. The server and the proxy end after the cluster.
# shellcheck disable=SC2120 # Tests pass the word.
start_bucket_server() {
  bucket_versioning=${1:-}
  start_s3
  "$TRAINFS_S3_HELPER" "$s3_bucket" proxy "${s3_proxy#http://}" >"$WORK/proxy.log" 2>&1 &
  s3_proxy_pid=$!
  disown "$s3_pid" "$s3_proxy_pid"
  after_stop+=(stop_s3_proxy)
  [ -n "$(trap -p EXIT)" ] || trap stop_bucket_server EXIT # until start_cluster sets its own
}
stop_s3_proxy() { kill -KILL "$s3_proxy_pid"; }
stop_bucket_server() { stop_s3_proxy && stop_s3; }

await_bucket_server() {
  [ ! -e "$WORK/s3.ready" ] || return 0
  until_true 120 curl --silent --output /dev/null "$s3_server"
  until_true 120 "$TRAINFS_S3_HELPER" "$s3_bucket" request PUT "" "" </dev/null
  # The first write creates the volumes, and concurrent ones can fail meanwhile.
  until_true 120 "$TRAINFS_S3_HELPER" "$s3_bucket" put first "$WORK/credentials"
  "$TRAINFS_S3_HELPER" "$s3_bucket" request DELETE first ""
  touch "$WORK/s3.ready"
  [ -z "$bucket_versioning" ] || set_versioning Enabled
}
# set_versioning Enabled|Suspended
set_versioning() { s3_request PUT "" versioning <<<"<VersioningConfiguration><Status>$1</Status></VersioningConfiguration>"; }

s3_helper() { await_bucket_server && "$TRAINFS_S3_HELPER" "$s3_bucket" "$@"; }
s3_request() { s3_helper request "$@"; }
put_object() { s3_helper put "$1" "$2"; }
put_tree() { s3_helper put-tree "$1" "$2"; }
fill_bucket() { s3_helper fill "$1" "$2" "$3"; }
get_object() { s3_request GET "$1" "${2:+versionId=$2}"; }
head_object() { s3_request HEAD "$1" "" | tr -d '\r'; }
object_version() { head_object "$1" | sed -n 's/^X-Amz-Version-Id: //p'; }
delete_object() { s3_request DELETE "$1" "${2:+versionId=$2}"; }
list_objects() { s3_helper list "${1:-}"; }

s3_control() { # COMMAND [NAME=VALUE...]
  local field fields=()
  for field in "${@:2}"; do fields+=(--data-urlencode "$field"); done
  curl --silent --show-error --fail-with-body --retry 5 --retry-connrefused "${fields[@]}" "$s3_proxy/_control/$1"
}
s3_count() { s3_control count "name=$1" ${2:+"key=$2"}; }
s3_keys() { s3_control keys "name=$1"; }
s3_reset() { s3_control reset; }
s3_delay() { s3_control delay "ms=$1"; }
s3_fault() { s3_control fault "action=$1" "${@:2}"; }
s3_list_also() { s3_control list-also "${@/#/key=}"; }
s3_clear() { s3_control clear; }

bucket_table() {
  printf '[bucket.%s]\nurl = "%s"\nendpoint = "%s"\nregion = "us-east-1"\ncredentials-file = "%s"\n' \
    "$1" "${2:-$bucket_url}" $s3_proxy "$WORK/credentials"
}

# shellcheck disable=SC2120 # Tests pass the ID.
start_agent() {
  local id=${1:-0}
  await_bucket_server
  printf 'metrics-listen = "127.0.0.1:%s"\n%s\n%s\n%s\n' $((8400 + id)) "$agent_settings" "$(bucket_table corpus)" "$bucket_settings" \
    >"$WORK/agent$id.toml"
  minicluster start "agent$id" --config "$WORK/agent$id.toml"
}
# shellcheck disable=SC2120
stop_agent() { minicluster stop "agent${1:-0}"; }
# shellcheck disable=SC2120
kill_agent() { minicluster kill "agent${1:-0}"; }
agent_metric() {
  local page
  page=$(curl --silent --show-error --fail "http://127.0.0.1:$((8400 + ${2:-0}))/metrics") || return
  awk -v name="$1" 'index($0, name) == 1 { sum += $NF; found = 1 } END { if (!found) exit 1; printf "%.0f\n", sum }' <<<"$page" ||
    { echo "agent ${2:-0} has no metric $1" >&2; return 1; }
}
