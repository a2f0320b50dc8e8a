# For the tests of tfs bucket. Source this after buckets.sh.
# shellcheck shell=bash disable=SC2154

# says STATUS PATTERN ARGUMENT...: tfs exits with that status, and a line of its output matches.
says() { refused "$1" "$2" "$tfs" "${@:3}"; }

# fields "KEY..." ARGUMENT...: those values of the object that tfs prints with --json. A key can be a path, as in buckets.0.link.
fields() {
  "$tfs" "${@:2}" --json 2>>"$WORK/tfs.log" | python3 -c '
import functools, json, sys
top = json.load(sys.stdin)
step = lambda value, key: value[int(key) if key.isdigit() else key]
print(*(functools.reduce(step, path.split("."), top) for path in sys.argv[1].split()))' "$1"
}

released_files() { "$tfs" find "$1" -L released | wc -l; } # TREE

# The findings of tfs health about buckets, as SEVERITY:KIND.
bucket_findings() {
  { "$tfs" health --json "$mnt" || true; } | python3 -c '
import json, sys
print(*sorted(f["severity"] + ":" + f["kind"] for f in json.load(sys.stdin)[0]["findings"] if f["kind"].startswith("bucket_")))'
}
has_finding() { [[ " $(bucket_findings) " == *" $1 "* ]]; }
