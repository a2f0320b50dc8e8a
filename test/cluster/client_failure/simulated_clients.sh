# Real clients and metadata servers under seeded schedules of faults: the short form of `tools/sim clients`.
# Time limit: 1800 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
seeded
sim=$build/test/client_sim/client_sim
"$sim" --seed "$seed" --seeds "$(by_form 2000 10000)"
"$sim" --seed 113697 # Another process of the node opens and closes a file before the reply to its create.
"$sim" --seed 125320 # A session is evicted while the batch that creates a written file is in the log.
"$sim" --seed 169612 # The MDS repeats the recall of a directory while the first waits for a size report.
"$sim" --seed 181435 # A new session links a file before the last batch of the evicted one has failed.
"$sim" --seed 160122 # A rename reports the loss of the file that a lost rename has left under its name.

# A seed repeats every step and random choice, which the digest covers, and also by itself.
"$sim" --seed "$seed" --seeds 30 --trace >"$WORK/first"
"$sim" --seed "$seed" --seeds 30 --trace >"$WORK/second"
cmp "$WORK/first" "$WORK/second" || fail "seeds do not repeat"
expect "$(tail -n 1 "$WORK/first")" "$sim" --seed "$seed" --seeds 30
"$sim" --seed $((seed + 29)) --trace | sed '$d' >"$WORK/alone"
grep -q unmount "$WORK/alone" || fail "the trace is incomplete"
sed '$d' "$WORK/first" | tail -n "$(wc -l <"$WORK/alone")" | cmp - "$WORK/alone" || fail "a seed depends on earlier ones"

# The patches of `tools/sim mutants` still apply.
"$ROOT/test/client_sim/mutants.py" --list >/dev/null
