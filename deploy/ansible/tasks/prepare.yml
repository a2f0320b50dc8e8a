---
# Does what the first plan could not see beyond, and plans again.
- name: Install the packages
  trainfs.cluster.host:
    step: install

- name: Let the installed programs check the settings before the first disk is formatted
  ansible.builtin.include_tasks: plan.yml
  vars:
    tfs_stage: installed
  when: ansible_facts.tfs_recheck

- name: Create or start the file system
  trainfs.cluster.host:
    step: begin

- name: Wait for the metadata servers
  trainfs.cluster.admin:
    step: prepare
  delegate_to: "{{ tfs_plan.admin }}"
  run_once: true

- name: Plan again
  ansible.builtin.import_tasks: plan.yml
  vars:
    tfs_stage: final
  when: not ansible_check_mode
