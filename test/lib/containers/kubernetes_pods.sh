# shellcheck shell=bash
# Claims and pods for tests that have sourced kubernetes.sh. The pods run as user 1000, and need the image debian:12-slim.

await() { kubectl wait --timeout 300s --for "jsonpath=$2" "$1" >/dev/null; } # OBJECT {PATH}=VALUE
inside() { kubectl exec "$1" -- sh -ec "$2"; }                               # POD SCRIPT
has_event() { grep -q "$2" <(kubectl events --for "pod/$1" 2>&1); }          # POD PATTERN

add_claim() { # NAME CLASS SIZE
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: $2, accessModes: [ReadWriteMany], resources: {requests: {storage: $3}}}
END
}

# start_pod NAME CLAIM...: each claim is mounted at /CLAIM. The pod runs the one-line script $script, or else idles.
start_pod() {
  local claim mounts='' volumes=''
  for claim in "${@:2}"; do
    mounts+="{name: $claim, mountPath: /$claim}, " volumes+="{name: $claim, persistentVolumeClaim: {claimName: $claim}}, "
  done
  kubectl create -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000}
  volumes: [$volumes{name: tmp, emptyDir: {}}]
  containers:
    - name: main
      image: debian:12-slim
      volumeMounts: [$mounts{name: tmp, mountPath: /tmp}]
      command:
        - sh
        - -ec
        - |
          ${script:-sleep 2147483647}
END
  await "pod/$1" '{.status.phase}=Running'
}

# start_worker CLAIM: the pod "worker" writes, syncs, renames and reads back a file in each round, and writes the round's
# number to a file that stays open. It fails at the first error.
start_worker() {
  script="cd /$1; exec 3>rounds; round=0; until [ -e /tmp/stop ]; do
    while [ -e /tmp/pause ]; do touch /tmp/paused; sleep 0.2; done;
    head -c 200000 /dev/urandom >/tmp/sample; dd if=/tmp/sample of=new bs=64k conv=fsync status=none; mv new sample;
    dd if=sample iflag=direct bs=64k status=none | cmp - /tmp/sample; round=\$((round + 1)); echo \$round >&3; echo \$round; sleep 0.2;
    done; seq \$round | cmp - rounds"
  script=${script//$'\n'/} start_pod worker "$1"
  unset script
  worker_goes_on
}
worker_rounds() { kubectl logs worker | wc -l; }
worker_goes_on() { eventually worker_has_rounds $(($(worker_rounds) + 2)); }
worker_has_rounds() {
  [ "$(kubectl get pod worker -o 'jsonpath={.status.phase}')" = Running ] || fail "the worker has failed: $(kubectl logs --tail 5 worker)"
  [ "$(worker_rounds)" -ge "$1" ]
}
pause_worker() { inside worker 'touch /tmp/pause; until [ -e /tmp/paused ]; do sleep 0.2; done'; }
resume_worker() { inside worker 'rm /tmp/pause' && worker_goes_on; }
stop_worker() {
  inside worker 'touch /tmp/stop' || true # The container may end before the command.
  await pod/worker '{.status.phase}=Succeeded'
  kubectl delete pod worker
}
