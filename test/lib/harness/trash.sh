# Helpers for the tests of the trash. Source this after test/cluster/lib.sh, and after as_user.sh.
# shellcheck shell=bash disable=SC2154
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"

# start_with_trash ARGUMENT...: as start_cluster. The trash keeps files of any age.
start_with_trash() {
  up_options+=(--trash 24h --trash-min-age 0)
  start_cluster "$@"
}

# read_trash CODE ARGUMENT...: runs `tfs trash ARGUMENT... --json`, and then the Python code with its `output` and `status`.
# The command in `trash_tfs` stands for tfs. Its warnings go to $WORK/trash.log.
trash_tfs=$tfs
read_trash() {
  local output status=0
  output=$("$trash_tfs" trash "${@:2}" --json 2>>"$WORK/trash.log") || status=$?
  python3 -c "
import json, sys
output, status = sys.stdin.read(), int(sys.argv[1])
def relative(path): return path.removeprefix(sys.argv[2] + '/')
if sys.argv[3] == 'list' and status: sys.exit(f'tfs trash list: exit status {status}')
$1" "$status" "$mnt" "$2" <<<"$output"
}

# outcome restore|empty PATH [OPTION...]: prints "STATUS FILES DIRECTORIES", and KIND:PATH for each notice. Paths are
# relative to $mnt. If nothing is selected, restore gives "1 nothing".
outcome() {
  read_trash '
(result,) = json.loads(output)
if "files" in result:
    notices = sorted(each["kind"] + ":" + relative(each["path"]) for each in result["notices"])
    print(status, result["files"], result["directories"], *notices)
else:
    print(status, "nothing" if "has nothing" in result["error"] else result["error"])' "$@"
}

# entries PATH [OPTION...]: prints the sorted paths of the entries in the trash, on one line.
entries() { read_trash 'print(*sorted(relative(json.loads(line)["path"]) for line in output.splitlines() if line))' list --entries "$@"; }

# removals "KEY..." PATH [OPTION...]: prints a line with those values for each removal, with the newest last.
removals() {
  read_trash "
for each in json.loads(output)['removals']: print(*(relative(str(each[key])) for key in '$1'.split()))" list "${@:2}"
}

# used "-u|-g|-p ID": prints the inodes and the bytes that the quota counts.
used() {
  # shellcheck disable=SC2086 # two words
  "$tfs" quota --json $1 "$mnt" | python3 -c '
import json, sys
records = json.load(sys.stdin)
print(*(sum(each[unit]["used"] for each in records) for unit in ("inodes", "bytes")))'
}

# nothing_leaks: once the trash is off, no object is left. The files must have been removed.
nothing_leaks() {
  "$tfs" set_param trash=off "$mnt"
  expect_soon "" entries "$mnt"
  until_true 60 no_objects
  fsck_is_clean
}
