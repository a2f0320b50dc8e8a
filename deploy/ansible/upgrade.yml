---
# Upgrades a cluster to the packages in trainfs_packages while jobs run; see docs/operators/ansible.md.
#   ansible-playbook -i INVENTORY upgrade.yml [-e trainfs_raise_level=true]
- name: Check the cluster, and install the packages
  hosts: all
  gather_facts: false
  vars:
    tfs_purpose: upgrade
  tasks:
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml

    - name: Check redundancy and consistency
      trainfs.cluster.admin:
        step: precheck
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true
      register: tfs_checked

    - name: Prepare
      ansible.builtin.include_tasks: tasks/prepare.yml
      when: ansible_facts.tfs_again

- name: Restart the servers
  hosts: trainfs_*
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Restart one server at a time
      ansible.builtin.include_tasks: tasks/restart.yml
      loop: "{{ tfs_plan.restarts }}"
      loop_control:
        loop_var: tfs_server
        label: "{{ tfs_server.host }}"
      run_once: true

- name: Restart the clients
  hosts: trainfs_*
  gather_facts: false
  tasks:
    - name: Hand the mounts to the new client
      trainfs.cluster.host:
        step: clients

    - name: Check redundancy and consistency again
      trainfs.cluster.admin:
        step: verify
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true
      register: tfs_checked

    - name: Raise the feature level, if that was asked for
      trainfs.cluster.admin:
        step: level
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Unlock
      ansible.builtin.import_tasks: tasks/unlock.yml

    - name: Conclude
      trainfs.cluster.conclude:
        msg: The servers and mounts of these hosts run the installed programs.
        otherwise: They may still run old programs. Run the playbook again when they are repaired.
      run_once: true
