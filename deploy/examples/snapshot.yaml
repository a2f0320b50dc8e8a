# A snapshot of the volume of claim.yaml.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: checkpoints-v1
spec:
  volumeSnapshotClassName: trainfs
  source:
    persistentVolumeClaimName: checkpoints
