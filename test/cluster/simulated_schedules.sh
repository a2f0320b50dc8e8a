# Replicas, servers and sessions of one MDT and of several on simulated disks, networks and clocks: the short form of tools/sim.
. "$ROOT/test/cluster/lib.sh"
seeded
"$build/test/sim/sim" --seed "$seed" --seeds 200 --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds 40 --mdts 2 --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds 15 --mdts 3 --log-level off
"$build/test/sim/sim" --seed "$seed" --seeds 20 --seconds 120 --log-level off # long enough for terms to end
