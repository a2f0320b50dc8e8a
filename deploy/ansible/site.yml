---
# Creates, grows and reconfigures a cluster; see docs/operators/ansible.md.
#   ansible-playbook -i INVENTORY site.yml
- name: Check the inventory, and install packages and keys
  hosts: all
  gather_facts: false
  vars:
    tfs_purpose: site
  tasks:
    - name: Plan
      ansible.builtin.import_tasks: tasks/plan.yml

    - name: Prepare
      ansible.builtin.include_tasks: tasks/prepare.yml
      when: ansible_facts.tfs_again

    - name: Open the servers' ports in firewalld
      trainfs.cluster.host:
        step: firewall

    - name: Reserve indexes for new OSTs
      trainfs.cluster.admin:
        step: reserve
      loop: "{{ tfs_plan.reservers }}"
      delegate_to: "{{ item }}"
      run_once: true
      register: tfs_reserved

    - name: Read the keys
      trainfs.cluster.admin:
        step: read_keys
        names: "{{ item.names }}"
      loop: "{{ tfs_plan.key_sources }}"
      delegate_to: "{{ item.host }}"
      run_once: true
      no_log: true
      register: tfs_keys

    - name: Install the keys
      trainfs.cluster.host:
        step: keys

- name: Start the servers
  hosts: ~trainfs_(mds|oss|managers|bucket_agents)$
  gather_facts: false
  tasks:
    - name: Replicate the metadata
      trainfs.cluster.host:
        step: replica
      throttle: 1

    - name: Format and start OSTs, managers and bucket agents
      trainfs.cluster.host:
        step: servers

- name: Restart servers whose configuration has changed
  hosts: ~trainfs_(mds|oss|managers|bucket_agents)$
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

- name: Mount the file system
  hosts: trainfs_*
  gather_facts: false
  tasks:
    - name: Wait for the OSTs and the bucket agents
      trainfs.cluster.admin:
        step: complete
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Set the parity of the root directory
      trainfs.cluster.admin:
        step: parity
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Mount
      trainfs.cluster.host:
        step: mount

    - name: Unlock
      ansible.builtin.import_tasks: tasks/unlock.yml

    - name: Wait for health
      trainfs.cluster.admin:
        step: verify
      delegate_to: "{{ tfs_plan.admin }}"
      run_once: true

    - name: Conclude
      trainfs.cluster.conclude:
        msg: The file system is healthy, and the hosts match the inventory.
        otherwise: Run the playbook again when they are repaired.
      run_once: true
