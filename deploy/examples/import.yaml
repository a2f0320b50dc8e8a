# Imports a snapshot that was retained.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotContent
metadata:
  name: checkpoints-imported
  annotations: # The admin key for the deletion. Leave them out for a file system without keys.
    snapshot.storage.kubernetes.io/deletion-secret-name: trainfs-admin
    snapshot.storage.kubernetes.io/deletion-secret-namespace: trainfs
spec:
  driver: csi.trainfs
  deletionPolicy: Retain
  volumeSnapshotClassName: trainfs # Its admin key lets the driver find the snapshot.
  source:
    snapshotHandle: trainfs-snap1:main:NAME # A name from /kubernetes/snapshots.
  volumeSnapshotRef: {name: checkpoints-imported, namespace: default}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: checkpoints-imported
  namespace: default
spec:
  source:
    volumeSnapshotContentName: checkpoints-imported
