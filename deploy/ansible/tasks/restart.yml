---
- name: Wait until no data depends on {{ tfs_server.host }}
  trainfs.cluster.admin:
    step: may_stop
    server: "{{ tfs_server }}"
  delegate_to: "{{ tfs_plan.admin }}"

- name: Confirm the lock
  ansible.builtin.import_tasks: lock.yml

- name: Restart {{ tfs_server.unit + " on " + tfs_server.host }}
  trainfs.cluster.host:
    step: restart
    server: "{{ tfs_server }}"
  delegate_to: "{{ tfs_server.host }}"

- name: Wait for redundancy after the restart of {{ tfs_server.host }}
  trainfs.cluster.admin:
    step: is_back
    server: "{{ tfs_server }}"
  delegate_to: "{{ tfs_plan.admin }}"
