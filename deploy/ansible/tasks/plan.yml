---
# Changes nothing.
- name: Examine the hosts
  trainfs.cluster.host:
    step: survey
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
    final: "{{ tfs_final | default(false) }}"
  run_once: true
  register: tfs_plan
