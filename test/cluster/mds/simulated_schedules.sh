# Replicas, servers and sessions of one MDT and of several on simulated disks, networks and clocks: the short form of tools/sim.
. "$ROOT/test/cluster/lib.sh"
seeded
"$build/test/sim/sim" --seed "$seed" --seeds "$(by_form 40 200)" --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds "$(by_form 8 40)" --mdts 2 --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds "$(by_form 3 15)" --mdts 3 --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds "$(by_form 4 20)" --seconds 120 --log-level off # long enough for terms to end

# A leader that had stood still counted terms from before that, and evicted clients that still relied on their caches.
for thawed in 10208635 20270629; do "$build/test/sim/sim" --seed $thawed --sound-disks --log-level off; done

# A seed replays its schedule, by itself as among others, and wherever things lie in memory.
told() { "$build/test/sim/sim" --verbose --log-level off "$@" | head -n -1 | tail -n 200; }
told --seed "$seed" --seeds 60 >"$WORK/first"
MALLOC_MMAP_THRESHOLD_=0 MALLOC_PERTURB_=165 told --seed $((seed + 10)) --seeds 50 >"$WORK/again"
[ -s "$WORK/first" ] || fail "--verbose printed nothing"
diff "$WORK/first" "$WORK/again" || fail "seeds do not replay"
