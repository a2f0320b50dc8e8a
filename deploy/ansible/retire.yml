---
# Takes hosts out of a cluster; see docs/operators/ansible.md.
#   ansible-playbook -i INVENTORY retire.yml -e trainfs_retire=HOST[,HOST...]
- name: Retire hosts
  hosts: "{{ ['trainfs_mds', trainfs_retire | default([])] | flatten | join(',') }}"
  gather_facts: false
  vars:
    tfs_purpose: retire
  tasks:
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml

    - name: Check redundancy
      trainfs.cluster.admin:
        step: precheck
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Unmount
      trainfs.cluster.host:
        step: unmount
      any_errors_fatal: true

    - name: Confirm the lock
      ansible.builtin.import_tasks: tasks/lock.yml

    - name: Drain and remove the OSTs, and remove the replicas
      trainfs.cluster.admin:
        step: withdraw
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Stop the servers, and remove the keys
      trainfs.cluster.host:
        step: retire

    - name: Unlock
      ansible.builtin.import_tasks: tasks/unlock.yml

    - name: Check redundancy again
      trainfs.cluster.admin:
        step: verify
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Conclude
      trainfs.cluster.conclude:
        msg: Retired. Take the hosts out of the inventory, and run site.yml.
        otherwise: They are out of the file system, but still have their keys; rotate those.
      run_once: true
