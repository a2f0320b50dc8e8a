# shellcheck shell=bash
# Debian's Slurm and a trainfs cluster with keys, in test hosts. Source this after test/cluster/lib.sh.
# The host "login" runs slurmctld and the MDS. Each host of $gpus runs slurmd and an OSS, and has a disk cache.
# All of them mount /mnt/trainfs from /etc/fstab. The partition "gpu" has all of $gpus, and is not the default one.
: "${WORK:?}" "${build:?}"
# shellcheck source=test/lib/containers/hosts.sh
. "$ROOT/test/lib/containers/hosts.sh"
# shellcheck source=test/lib/containers/installation.sh
. "$ROOT/test/lib/containers/installation.sh"

gpus=(gpu01 gpu02 gpu03 gpu04)

# alice SCRIPT: runs shell code on the login node as an ordinary user, in that user's directory in trainfs.
alice() {
  on login timeout 300 setpriv --reuid alice --regid alice --init-groups \
    env --chdir=/mnt/trainfs/alice HOME=/mnt/trainfs/alice bash -o pipefail -ec "$1"
}
node_state() { on login sinfo --noheader --partition=gpu --nodes="$1" --format=%t; }
job_field() { on login squeue --noheader --states=all --jobs="$1" --format="$2"; } # JOB FORMAT

# await_job JOB: waits for the end of a batch job, which must succeed.
await_job() {
  until_true 300 job_has_ended "$1"
  [ "$(job_field "$1" %T)" = COMPLETED ] || fail "job $1 is $(job_field "$1" %T): $(alice "cat slurm-$1.out")"
}
job_has_ended() { [[ ! $(job_field "$1" %T) =~ ^(PENDING|CONFIGURING|RUNNING|COMPLETING)$ ]]; }

# The programs under test, and the libraries that a minimal Debian lacks, as a tree that each host copies.
stage_programs() { # SYSTEM
  local file libraries
  install_into "$WORK/installed"
  mkdir -p "$WORK"/staged/usr/{bin,sbin,local/lib}
  for file in "$WORK"/installed/{bin,sbin}/*; do ln -s "$file" "$WORK/staged/usr/${file#"$WORK"/installed/}"; done
  libraries=$(ldd "$WORK"/installed/bin/tfs "$WORK"/installed/sbin/* | awk '$2 == "=>" { print $3 }' | sort -u)
  for file in $libraries; do [ -e "$1$file" ] || cp -L "$file" "$WORK/staged/usr/local/lib"; done
}

# Without cgroup plugins, Slurm runs on machines with any layout of cgroups.
write_slurm_configuration() {
  mkdir -p "$WORK/staged/etc/slurm"
  echo CgroupPlugin=cgroup/v1 >"$WORK/staged/etc/slurm/cgroup.conf"
  cat >>"$WORK/staged/etc/slurm/slurm.conf" <<END
ClusterName=test
SlurmctldHost=login
SlurmUser=slurm
StateSaveLocation=/var/lib/slurm/slurmctld
SlurmdSpoolDir=/var/lib/slurm/slurmd
SlurmctldPidFile=/run/slurmctld.pid
SlurmdPidFile=/run/slurmd.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
SelectType=select/cons_tres
MailProg=/bin/true
SlurmdParameters=config_overrides
SchedulerParameters=batch_sched_delay=0,sched_interval=1
MinJobAge=3600
NodeName=$(IFS=, && echo "${gpus[*]}") CPUs=8
PartitionName=debug Nodes=${gpus[0]} Default=YES
PartitionName=gpu Nodes=ALL
END
}

start_trainfs() {
  local index name
  on login sh -ec 'mkdir /srv/mdt; mkfs.trainfs --fsname=trainfs --mdt --mgs --auth --write-behind /srv/mdt >/dev/null
    cp -p /etc/trainfs/trainfs.key /etc/trainfs/trainfs.server.key .
    systemd-run --quiet --unit=mds --service-type=notify trainfs-mds /srv/mdt
    echo "login:/trainfs /mnt/trainfs trainfs _netdev,nofail,noatime 0 0" >/etc/fstab'
  for index in "${!gpus[@]}"; do
    on "${gpus[index]}" sh -ec "mkdir -p /etc/trainfs /srv/ost /srv/cache; cp -p trainfs.key trainfs.server.key /etc/trainfs
      mkfs.trainfs --fsname=trainfs --ost --index=$index --mgsnode=login /srv/ost >/dev/null
      echo 'login:/trainfs /mnt/trainfs trainfs _netdev,nofail,noatime,cache_dir=/srv/cache,cache_size=1G 0 0' >/etc/fstab"
    start_oss "${gpus[index]}"
  done
  for name in login "${gpus[@]}"; do on "$name" sh -ec 'systemctl daemon-reload; systemctl start mnt-trainfs.mount'; done
  on login install -d -o alice -g alice /mnt/trainfs/alice
}
start_oss() { # HOST
  on "$1" systemd-run --quiet --unit=oss --service-type=notify trainfs-oss --workers=1 --rack="rack-$1" /srv/ost
}

# start_slurm: every host first gets the files below $WORK/staged, where the test may have put its own.
start_slurm() {
  local system name
  system=$(host_system slurmctld slurmd slurm-client munge python-is-python3)
  stage_programs "$system"
  write_slurm_configuration
  for name in login "${gpus[@]}"; do add_host "$name" "$system"; done
  boot_host login "${gpus[@]}"
  await_boot login "${gpus[@]}"
  for name in login "${gpus[@]}"; do
    on "$name" sh -ec 'systemctl --quiet disable --now slurmctld slurmd
      cp -R staged/. /; ldconfig; mkdir /mnt/trainfs; useradd --uid 1000 alice'
  done
  start_trainfs
  on login systemctl --quiet enable --now slurmctld
  for name in "${gpus[@]}"; do on "$name" systemctl --quiet enable --now slurmd; done
  for name in "${gpus[@]}"; do expect_soon idle node_state "$name"; done
}
