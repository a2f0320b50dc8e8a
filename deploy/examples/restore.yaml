# A new volume with the files of the snapshot of snapshot.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: checkpoints-restored
spec:
  storageClassName: trainfs
  accessModes: [ReadWriteMany]
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: checkpoints-v1}
  resources:
    requests:
      storage: 100Gi # At least the snapshot's restoreSize.
