# A new volume with the present files of the volume of claim.yaml.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: checkpoints-clone
spec:
  storageClassName: trainfs
  accessModes: [ReadWriteMany]
  dataSource: {kind: PersistentVolumeClaim, name: checkpoints}
  resources:
    requests:
      storage: 100Gi # At least the size of the source.
