---
- name: Unlock the cluster
  trainfs.cluster.lock:
    step: release
  loop: "{{ tfs_plan.lockers }}"
  delegate_to: "{{ item }}"
  run_once: true
