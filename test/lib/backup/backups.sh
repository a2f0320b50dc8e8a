# Helpers for the tests of backups. Source this after test/cluster/lib.sh.
# shellcheck shell=bash disable=SC2154
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
PYTHONPATH+=:$ROOT/test/lib/backup
need_program restic restic

# fast_repository DIRECTORY [PASSWORD]: an empty repository, for which restic needs little CPU time.
fast_repository() { python3 -m fast_repository "$@"; }

# As describe and equals, without the sizes and times of directories. A delta does not keep those.
describe_files() { describe "$1" | sed -E "s/(\['0o4[0-7]{4}', [0-9]+, [0-9]+), [0-9]+, 0, [0-9]+,/\1,/"; }
files_equal() { describe_files "$1" | diff "$2" - || fail "$1 differs from $2"; }

# backup_fields FIELD ARGUMENT...: prints that field of each entry that `tfs backup ARGUMENT... --json` prints.
backup_fields() {
  local text
  text=$(backup "${@:2}" --json) || fail "tfs backup ${*:2}: exit status $?: $text"
  python3 -c 'import json, sys; [print(each[sys.argv[1]]) for each in json.load(sys.stdin)]' "$1" <<<"$text"
}

# manual_block WORD...: prints the first code block of docs/operators/backup.md that has all the words.
manual_block() {
  python3 - "$ROOT/docs/operators/backup.md" "$@" <<'PYTHON'
import re, sys
page, *words = sys.argv[1:]
blocks = re.findall(r"^```\w*\n(.*?)^```$", open(page).read(), re.MULTILINE | re.DOTALL)
found = [block for block in blocks if all(word in block for word in words)]
if not found:
    sys.exit(f"FAILED: {page} has no code block with {words}")
print(found[0], end="")
PYTHON
}
