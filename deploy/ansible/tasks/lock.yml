---
# Takes the lock of the cluster if the plan changes servers, or confirms that this run still holds it.
- name: Lock the cluster
  trainfs.cluster.lock:
    step: take
  loop: "{{ tfs_plan.lockers }}"
  delegate_to: "{{ item }}"
  run_once: true
  register: tfs_locked

- name: Check the lock
  trainfs.cluster.lock:
    step: check
  run_once: true
