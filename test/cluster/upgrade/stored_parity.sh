# Encoded files that feature level 18 wrote (test/samples/parity1.tar.xz) open after a crash, and decode.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The sample has its own shape.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
in_own_network "$0" "$@" # The targets store the addresses that their servers had.
cd "$WORK"
mkdir "$cluster"
tar -C "$cluster" --numeric-owner -xpJf "$ROOT/test/samples/parity1.tar.xz"
start_cluster 7
await_healthy

expect parity-after=1d "$tfs" get_param parity-after "$mnt"
grep -q '4+2' <("$tfs" tier show "$mnt") || fail "the tier rule has lost its code"
for name in cold cold/file cold/.snapshots/kept/removed; do expect 4+2 code_of $name; done
parity_is_right cold/file
fsck_is_clean

read -ra down <<<"$(holders cold/file 0 3)"
take_down "${down[@]}"
for name in file .snapshots/kept/removed; do cmp <(sample_contents) "$mnt/cold/$name"; done
