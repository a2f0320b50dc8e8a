# Helpers for the tests of erasure coding. Source this after test/cluster/lib.sh.
# A NAME is a path below $mnt, as for `put`.
# shellcheck shell=bash disable=SC2034,SC2154
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
mib=$((1 << 20))
rebuild_read=trainfs_ost_parity_rebuild_read_bytes_total rebuild_written=trainfs_ost_parity_rebuild_written_bytes_total

# start_nodes OSTS [MOUNT...]: as start_racks, but all nodes are in one rack.
start_nodes() {
  up_options+=(--racks 1)
  start_racks "$@"
}

# ---- Files ----

code_of() { "$tfs" getstripe --parity "$mnt/$1"; } # NAME

# encode NAME...: with 4+2. It returns when the replicas are gone.
encode() {
  local name
  expect "$# 0 0" summary --parity 4+2 "${@/#/$mnt/}"
  for name; do await_encoded "$name"; done
}
put_encoded() { # SIZE NAME...
  local name
  for name in "${@:2}"; do put "$1" "$name"; done
  encode "${@:2}"
}
# await_encoded NAME [CODE]: the OSTs have each fragment of a file with one stripe once, and nothing else of it.
await_encoded() {
  local code=${2:-4+2}
  expect_soon "$code" code_of "$1"
  expect_soon "$(seq -s ' ' 0 $((code - 1)))" stored_parts "$1" # The code is also a sum.
}
# await_replicated NAME: each object of the file has three replicas, and no fragment is left.
await_replicated() {
  expect none code_of "$1"
  expect_soon "" fragments_of "$1"
  expect_soon 3 replica_counts "$1"
}
replica_counts() { replicas_of "$mnt/$1" | sed 's,.*/,,' | sort | uniq -c | awk '{ print $1 }' | sort -u; }

# check_reads WAY NAME [OPTION...]: compares the file with the model; see readers.py.
check_reads() {
  timeout -s KILL "$(scaled 120)" python3 "$ROOT/test/lib/parity/readers.py" "$1" "$mnt/$2" "$WORK/model/$2" "${@:3}"
}

# ---- Fragment files ----
# The last six digits of an object's name are its stripe. The first two of them are the fragment's number plus one.

# stored_parts NAME: prints the sorted numbers of its fragments, with -1 for each replica.
stored_parts() {
  local path
  replicas_of "$mnt/$1" | while read -r path; do echo $((16#${path: -6:2} - 1)); done | sort -n | xargs
}
fragments_of() { replicas_of "$mnt/$1" | sed '/00....$/d'; } # NAME
fragment_file() {                                            # NAME NUMBER
  replicas_of "$mnt/$1" | grep "$(printf %02x $(($2 + 1)))0000$" || fail "$1 has no fragment $2"
}
# holders NAME NUMBER...: prints the indexes of the OSTs that have these fragments.
holders() {
  local number
  for number in "${@:2}"; do fragment_file "$1" "$number" | sed 's,.*/ost\([0-9]*\)/objects/.*,\1,'; done | xargs
}
# all_fragments [OST]: prints the paths of all fragment files, except on that OST.
all_fragments() { find "$cluster"/ost*/objects -type f ! -name '*00????' ! -path "$cluster/ost${1:-none}/*"; }
fragment_names() { all_fragments "$@" | sed 's,.*/,,' | sort; }
fragment_bytes_on() { # OST
  find "$cluster/ost$1/objects" -type f ! -name '*00????' -printf '%s\n' | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}

# parity_is_right NAME [CODE]: the stored parity is that of docs/formats/parity.md. It does not use ISA-L.
parity_is_right() {
  local paths
  mapfile -t paths < <(fragments_of "$1")
  python3 "$ROOT/test/lib/parity/stored_parity.py" "${2:-4+2}" "${paths[@]}" || fail "$1 has wrong fragments"
}

# save_fragments: copies all fragment files. await_saved_fragments [OST] waits until each is stored exactly once with
# these contents, and no other is. It leaves out that OST.
save_fragments() {
  rm -rf "$WORK/saved"
  mkdir "$WORK/saved"
  all_fragments | xargs cp -t "$WORK/saved"
}
# shellcheck disable=SC2120 # The argument is optional.
await_saved_fragments() {
  local end=$((SECONDS + $(scaled 120)))
  until has_saved_fragments "$@" >"$WORK/differences" 2>&1; do
    [ $SECONDS -lt $end ] || fail "the fragments differ from the saved ones: $(cat "$WORK/differences")"
    sleep 0.5
  done
}
has_saved_fragments() {
  local path
  diff <(find "$WORK/saved" -type f -printf '%f\n' | sort) <(fragment_names "$@") || return 1
  for path in $(all_fragments "$@"); do cmp "$path" "$WORK/saved/${path##*/}" || return 1; done
}

# keeps_rack_rule [OST]: in three racks, no OST has two fragments of an object, and no rack has more than two.
keeps_rack_rule() {
  all_fragments "$@" | sed -E 's,.*/ost([0-9]+)/objects/.*/(.{26})..(....)$,\1 \2\3,' | awk '
    ++on_ost[$2, $1] > 1 || ++in_rack[$2, $1 % 3] > 2 { print "OST " $1 " has one fragment too many of " $2; wrong = 1 }
    END { exit wrong || NR == 0 }' || fail "the fragments break the rack rule"
}

# ---- Servers and groups ----

take_down() { # OST...
  local index
  for index; do minicluster kill "ost$index"; done
}
bring_up() { # OST...
  local index
  for index; do minicluster start "ost$index"; done
}
# replace_disk OST: of one that is down.
replace_disk() {
  rm -r "$cluster/ost$1"
  mkdir "$cluster/ost$1"
  minicluster replace "ost$1"
}

# of_groups EXPRESSION: prints the distinct values of a Python expression over each `member` of each parity `group`.
of_groups() {
  "$tfs" chain list --all --json "$mnt" | python3 -c '
import json, sys
groups = [chain for chain in json.load(sys.stdin)["chains"] if chain.get("parity")]
values = {eval(sys.argv[1]) for group in groups for member in group["members"]}
print(*sorted(values - {None}))' "$1"
}
group_states() { of_groups 'group["state"]'; }
has_group_in() { [[ " $(group_states) " == *" $1 "* ]]; } # STATE
# await_offline OST...: the MDS has taken exactly these OSTs out of their groups.
await_offline() {
  expect_soon "$(printf '%s\n' "$@" | sort -n | xargs)" of_groups 'member["ost"] if member["state"] == "offline" else None'
}

# ost_total METRIC: prints the sum over the OSSs that run.
ost_total() {
  python3 - "$cluster" "$1" <<'PYTHON'
import json, pathlib, re, socket, sys
cluster, name, total = pathlib.Path(sys.argv[1]), sys.argv[2], 0
for node, plan in json.loads((cluster / "minicluster.json").read_text())["nodes"].items():
    if plan["kind"] == "ost" and (cluster / "run" / node).exists():
        with socket.create_connection(("127.0.0.1", plan["metrics"]), timeout=60) as server:
            server.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
            values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", server.makefile().read(), re.MULTILINE)
        total += sum(map(float, values or sys.exit(f"{node} has no metric {name}")))
print(int(total))
PYTHON
}

# lose_and_count OST LEAST MOST COMMAND...: declares an OST that is down lost, and runs the command, which awaits the
# rebuild. That writes between these percentages of the blocks of its fragments. It reads four times as much, and tables.
lose_and_count() {
  local lost_bytes read_before written_before
  lost_bytes=$(find "$cluster/ost$1/objects" -type f ! -name '*00????' -printf '%b\n' |
    awk '{ sum += int(($1 + 127) / 128) * 65536 } END { printf "%.0f\n", sum }')
  read_before=$(ost_total $rebuild_read) written_before=$(ost_total $rebuild_written)
  "$tfs" ost lost "$1" "$mnt" >/dev/null
  "${@:4}"
  ((lost_bytes > 0)) || return 0
  within "read" $(($(ost_total $rebuild_read) - read_before)) "$lost_bytes" $((4 * $2)) $((4 * $3 + 2))
  within "written" $(($(ost_total $rebuild_written) - written_before)) "$lost_bytes" "$2" "$3"
}

# within WHAT VALUE BASE LEAST MOST: the value is between these percentages of the base.
within() {
  echo "$1: $2 bytes, $((100 * $2 / $3))% of $3"
  ((100 * $2 >= $4 * $3 && 100 * $2 <= $5 * $3)) || fail "$1: $2 bytes are not between $4% and $5% of $3"
}

# What the files in test/samples/parity1.tar.xz contain: 17 MiB that compress well, and differ in each block.
sample_contents() { seq -f '%-65535.0f' 272; }
