---
# Changes nothing but the lock.
- name: Read the lock of the cluster
  trainfs.cluster.lock:
    step: read
  loop: "{{ groups.trainfs_mds | default([]) }}"
  delegate_to: "{{ item }}"
  run_once: true
  register: tfs_lock

- name: Examine the hosts
  trainfs.cluster.host:
    step: survey
    purpose: "{{ tfs_purpose }}"
  register: tfs_survey

- name: Query the file system
  trainfs.cluster.admin:
    step: status
  loop: "{{ groups.trainfs_mds | default([]) }}"
  delegate_to: "{{ item }}"
  run_once: true
  register: tfs_status

- name: Check the inventory, and make a plan
  trainfs.cluster.plan:
    purpose: "{{ tfs_purpose }}"
    stage: "{{ tfs_stage | default('first') }}"
  run_once: true
  register: tfs_plan

- name: Lock
  ansible.builtin.import_tasks: lock.yml
