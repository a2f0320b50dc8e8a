# The manual's lines for Slurm run under Debian's Slurm, and have the effect that it describes. The list is in
# docs/operators/containers.md, "What is tested".
# Full only: it downloads Slurm, boots five hosts, and waits for the prolog's timeout.
# shellcheck disable=SC2016 # The hosts expand the scripts in single quotes.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/containers/slurm.sh
. "$ROOT/test/lib/containers/slurm.sh"

two_nodes() { sed -E 's/(--top|--nodes)([ =])8\b/\1\22/g'; }
# block PAGE TEXT: the code block of docs/PAGE that has the text.
block() {
  awk -v text="$2" '/^```/ { if (inside && index(lines, text)) { printf "%s", lines; exit } inside = !inside; lines = ""; next }
    { lines = lines $0 "\n" }' "$ROOT/docs/$1" | two_nodes | grep . || fail "docs/$1 has no code with '$2'"
}
line() { block "$1" "$2" | grep -F -- "$2"; }
# example PAGE TEXT: the command among the examples of man/PAGE that has the text.
example() {
  sed -n '/^\.SH EXAMPLES/,/^\.SH SEE/{s/\\-/-/g; s/\\(aq/'\''/g; s/\\e/\\/g; p}' "$ROOT/man/$1" |
    awk -v text="$2" '/^[$.]/ { if (index(lines, text)) { printf "%s", lines; exit } inside = sub(/^\$ /, ""); lines = "" }
      inside { lines = lines $0 "\n" }' | two_nodes | grep . || fail "man/$1 has no example with '$2'"
}
json() { python3 -c "import json, sys; it = json.load(sys.stdin); print($1)"; } # EXPRESSION
submit() { alice "$1" | grep -oP '^Submitted batch job \K\d+$'; }               # SCRIPT: prints the job's ID
set_state() { on login scontrol update nodename="$1" state="$2" reason=test; }
all_idle() { expect_soon idle node_state 'gpu[01-04]'; }

mkdir -p staged/etc/{slurm,systemd/system/slurmd.service.d}
block operators/containers.md '#!/bin/sh' >staged/etc/slurm/trainfs-prolog
chmod +x staged/etc/slurm/trainfs-prolog
block operators/containers.md Prolog= >staged/etc/slurm/slurm.conf
block operators/containers.md RequiresMountsFor >staged/etc/systemd/system/slurmd.service.d/override.conf
start_slurm
on login sinfo --version

# gpu03 stores 9 of the shards, gpu04 8, gpu02 one, and gpu01 none.
shards=18 shard_bytes=$((1 << 20))
on login bash -ec 'cd /mnt/trainfs; mkdir -p c4 datasets/c4; mkdir -m 1777 runs scratch
  for n in {0..17}; do
    printf -v shard c4/shard-%04d.tar $n
    tfs setstripe -c 1 --copies 1 -i $((n < 9 ? 2 : n < 17 ? 3 : 1)) $shard
    head -c 1M /dev/urandom >$shard
  done
  cp c4/* datasets/c4; sync c4/* datasets/c4/*'
block users/locality.md '#SBATCH' >train.sh
block users/locality.md 'class LocalShards' >train.py
cat >>train.py <<'END'

for path in LocalShards(lambda path: [path] if open(path, "rb").read() else [], epoch=0):
    os.write(1, f"{os.environ['SLURMD_NODENAME']} {path}\n".encode())
END
alice "cp $WORK/train.{sh,py} .; mkdir -p torch/utils
  printf 'IterableDataset = object\ndef get_worker_info(): return None\n' >torch/utils/data.py"

echo "-- choosing nodes and assigning shards"
choose=$(block users/locality.md sinfo)
lands_on() { # NODES SCRIPT
  job=$(submit "$2")
  await_job "$job"
  expect "$1" job_field "$job" %N
}
all_idle
lands_on 'gpu[03-04]' "$choose"
alice "cat slurm-$job.out" >shards-read
expect $shards sh -c 'cut -d " " -f 2 shards-read | sort -u | wc -l'
expect $shards grep -c . shards-read
expect 17 grep -cE '^gpu03 .*-000[0-8].tar$|^gpu04 .*-00(09|1[0-6]).tar$' shards-read
local_mebibytes() { on "$1" tfs stats /mnt/trainfs | awk '$1 == "bytes.node_local" { print int($2 / 2 ^ 20) }'; }
expect 9 local_mebibytes gpu03
expect 8 local_mebibytes gpu04

echo "-- tfs top and tfs profile know the job"
read_by() { alice 'tfs top --once --json' | json "sum(row['read_bytes'] for row in it['rows'] if row['name'] == '$1') >> 20"; }
expect_soon $shards read_by "$job"
profile=$(line users/jobs.md 'tfs profile --job' | sed "s/48213/$job/; s/5m/0/")
alice "$profile" >of-user.json
on login sh -c "$profile" >of-root.json # Root also sees the requests of the prolog under this ID.
for report in of-user.json of-root.json; do expect $shards json "it['read_bytes'] >> 20" <$report; done

echo "-- nodes that cannot take the job"
all_idle
set_state gpu03 drain
lands_on 'gpu[02,04]' "$choose"
set_state 'gpu[02-04]' drain
job=$(submit "$choose")
expect 2 job_field "$job" %D
on login scancel "$job"
set_state gpu01 drain
! alice "$choose" 2>said || fail "a job was submitted although no node is idle"
grep -q 'list of nodes is empty' said || fail "$(cat said)"
set_state 'gpu[01-04]' resume
all_idle
on login scontrol create reservation reservationname=other users=root nodes=gpu04 starttime=now duration=60
expect_soon resv node_state gpu04
busy=$(submit 'sbatch --partition=gpu --nodelist=gpu03 --wrap "sleep infinity"')
expect_soon RUNNING job_field "$busy" %T
lands_on 'gpu[01-02]' "$choose"
on login scancel "$busy"
on login scontrol delete reservationname=other

echo "-- the examples of tfs-locate(1)"
assign=$(example tfs-locate.1 SLURM_JOB_NODELIST)
printf '#!/bin/sh\n%s\n' "$assign" >assign.sh
by_score=$(example tfs-locate.1 sbatch)
lands_on 'gpu[03-04]' "export SBATCH_PARTITION=gpu; ${by_score/train.sh/$WORK/assign.sh}"
expect '9 gpu03 9 gpu04' alice 'cut -f 1 shards.tsv | sort | uniq -c | xargs'

echo "-- the warm-up"
warm_up=$(example tfs-warmup.1 srun)
printf '#!/bin/sh\n#SBATCH --ntasks-per-node=8\n%s\n' "$warm_up" >warm.sh
cached() { on "$1" tfs cache status --json --files /mnt/trainfs/datasets/c4 | json "it[0]['cached_bytes']"; }
lands_on 'gpu[01-03]' "sbatch --partition=gpu --nodelist='gpu[01-03]' $WORK/warm.sh"
expect "" alice "cat slurm-$job.out" # srun warns if it starts more than one task on a node.
for node in gpu0{1,2,3}; do expect $((shards * shard_bytes)) cached "$node"; done
expect 0 cached gpu04

echo "-- tfs profile around srun, and tfs qos"
alice 'mkdir direct; cat >direct/train.py' <<'END'
import mmap, os
os.readv(os.open("/mnt/trainfs/c4/shard-0000.tar", os.O_RDONLY | os.O_DIRECT), [mmap.mmap(-1, 1 << 20)])
END
in_two_nodes() { alice "cd direct; salloc --quiet --partition=gpu --nodes=2 sh -ec ${1@Q}"; }
profile=$(line users/jobs.md '-- srun')
in_two_nodes "$profile" >report
grep -qE '^  read .* 2\.0 MiB ' report || fail "the profile does not cover both nodes: $(cat report)"
profile=$(example tfs-profile.1 srun)
in_two_nodes "${profile/--html/--json --html}; test -s io.html" >report.json
expect $((2 * shard_bytes)) json "it['direct_read_bytes']" <report.json

job=$(submit 'sbatch --hold --partition=gpu --nodes=2 --chdir=direct --wrap "srun sh -c \"while python train.py; do :; done\""')
limit=$(line users/jobs.md 'tfs qos set --job' | sed "s/48213/$job/; s/2G/1M/")
on login sh -ec "$limit"
on login scontrol release "$job"
is_limited() {
  [ "$(alice 'tfs top --once --json' | json "any(row['name'] == '$job' and row['mounts'] == 2 and row['limited_share'] > 0 for row in it['rows'])")" = True ]
}
until_true 120 is_limited
on login scancel "$job"

echo "-- tfs bench"
bench=$(example tfs-bench.1 srun)
alice "SLURM_PARTITION=gpu ${bench/tfs bench/tfs bench --json --duration 5 --size 16M}" >report.json
expect "2 2 []" json "it['ranks'], len({node['name'] for node in it['nodes']}), it['errors']" <report.json
expect "" alice 'ls -A /mnt/trainfs/scratch'

# The broken node is the job's second one, and the job does not reach its srun: only PrologFlags makes the prolog run there.
prolog_drains() { # HOW: shell code that breaks the mount of gpu02
  echo "-- the prolog, after: $1"
  all_idle
  on gpu02 sh -ec "$1"
  job=$(submit 'sbatch --partition=gpu --nodelist=gpu01,gpu02 --wrap "test -e repaired || sleep infinity; srun ls repaired"')
  until_true 180 is_held
  expect_soon drain node_state gpu02
  expect 'Prolog error' on login sinfo --noheader --nodes=gpu02 --format=%E
}
is_held() { [[ $(job_field "$job" '%T %r') == PENDING*held* ]]; }
client_pids() { on gpu02 tfs features /mnt/trainfs | awk '$1 ~ /^(client|supervisor)_pid$/ { print $2 }' | xargs; }

prolog_drains 'umount /mnt/trainfs'
lands_on 'gpu[01,03-04]' 'sbatch --partition=gpu --nodes=3 --wrap "srun true"'
on login scancel --state=pending --user=alice
on gpu02 systemctl start mnt-trainfs.mount slurmd
set_state gpu02 resume

pids=$(client_pids)
prolog_drains "kill -STOP $pids"
on gpu02 sh -c "kill -CONT $pids"
until_true 120 on gpu02 /etc/slurm/trainfs-prolog
on login scancel "$job"
set_state gpu02 resume

pids=$(client_pids)
prolog_drains "kill -STOP $pids; kill -KILL $pids"

echo "-- slurmd starts after the mount"
cut_power gpu02
boot_host gpu02
await_boot gpu02
start_oss gpu02
expect $'active\nactive' on gpu02 systemctl is-active mnt-trainfs.mount slurmd
mounted=$(on gpu02 systemctl show --value -p ActiveEnterTimestampMonotonic mnt-trainfs.mount)
started=$(on gpu02 systemctl show --value -p InactiveExitTimestampMonotonic slurmd)
((mounted <= started)) || fail "slurmd started before the mount"
grep -qw mnt-trainfs.mount <(on gpu02 systemctl show --value -p Requires slurmd) || fail "slurmd does not require the mount"

echo "-- the held job runs after the repair"
alice 'touch repaired'
set_state gpu02 resume
on login scontrol release "$job"
on login scontrol update job="$job" starttime=now # A requeued job waits for two minutes.
await_job "$job"
expect $'repaired\nrepaired' alice "tail -n 2 slurm-$job.out"
