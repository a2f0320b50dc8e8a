# A VolumeSnapshotClass that is not part of the Helm release, for volumes that are written all the time.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: trainfs-per-file
driver: csi.trainfs
deletionPolicy: Delete
parameters:
  consistency: perFile
  # Leave out the rest for a file system without keys.
  csi.storage.k8s.io/snapshotter-secret-name: trainfs-admin
  csi.storage.k8s.io/snapshotter-secret-namespace: trainfs
  csi.storage.k8s.io/snapshotter-list-secret-name: trainfs-admin
  csi.storage.k8s.io/snapshotter-list-secret-namespace: trainfs
