---
all:
  vars:
    ansible_user: root
    trainfs_packages: ../../build/packages
trainfs_mds:
  hosts:
    store[1:3]:
  vars:
    trainfs_mdt: /dev/vdb
trainfs_oss:
  hosts:
    store1: {trainfs_rack: r1}
    store2: {trainfs_rack: r2}
    store3: {trainfs_rack: r3}
  vars:
    trainfs_osts: [/dev/vdc, /dev/vdd]
trainfs_managers:
  hosts:
    store[1:2]:
trainfs_clients:
  hosts:
    gpu[1:2]:
