# Values for the chart, for a file system with keys. Without keys, leave out the Secrets.
# Add --set image.repository=IMAGE.
fileSystems:
  main:
    source: mds1,mds2,mds3:/trainfs
    mountOptions: [noatime]
storageClasses:
  trainfs:
    adminSecret: trainfs-admin
    clientSecret: trainfs-client
# This has an effect only if the cluster has the VolumeSnapshot API. Without keys, write "trainfs: {}".
snapshotClasses:
  trainfs:
    adminSecret: trainfs-admin
