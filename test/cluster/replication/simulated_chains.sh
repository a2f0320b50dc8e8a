# Chains of replicas on simulated disks, links and clocks: the short form of `tools/sim chains`.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
seeded
sim=$build/test/chain_sim/chain_sim
"$sim" --seed "$seed" --seeds "$(by_form 300 5000)"

# Rare schedules with votes: a read error, a write error, a removal during a tie, a late member after kills, a full disk,
# a rebuild just before the third copy returns, the removal of an object whose vote has failed, a scrub that outlasts its epoch,
# a last member that was asked to resign, and a lost end whose only witness is corrupt, with two copies and during a rebuild.
for rare in 605 420 6305 106004 107864 143695 147548 5512316 22986 11788 974698409; do "$sim" --seed $rare >"$WORK/rare" || fail "$(cat "$WORK/rare")"; done

# Corrupt records: on a member that returns and becomes the head, twice on a head that serves alone, and during a scrub.
for rare in 43 6 67 8004156; do "$sim" --seed $rare >"$WORK/rare" || fail "$(cat "$WORK/rare")"; done

# The simulator notices each rule that is weakened.
for rule in activation verifier lease open-marks owed-marks owed-epochs flush durable-writes $(by_form "" old-report); do
  ! "$sim" --weaken "$rule" --seeds 3000 >"$WORK/$rule" || fail "the weakened rule '$rule' was not noticed"
  grep '^seed [0-9]*: invariant' "$WORK/$rule" || fail "'$rule' broke no invariant: $(tail -n 3 "$WORK/$rule")"
done

# A seed replays its schedule, by itself as among others, and wherever things lie in memory.
"$sim" --seed "$seed" --seeds 6 --trace >"$WORK/all"
MALLOC_PERTURB_=165 "$sim" --seed $((seed + 5)) --trace >"$WORK/last"
grep -E '^ *[0-9]+\.[0-9]{6} ' "$WORK/last" >"$WORK/again"
grep -E '^ *[0-9]+\.[0-9]{6} ' "$WORK/all" | tail -n "$(wc -l <"$WORK/again")" >"$WORK/first"
diff "$WORK/first" "$WORK/again" || fail "seeds do not replay"
