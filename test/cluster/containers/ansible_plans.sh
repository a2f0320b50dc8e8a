# The playbooks of deploy/ansible find the mistakes of an inventory, and plan only safe steps. This needs no Ansible.
PYTHONPATH=$ROOT/deploy/ansible/collections/ansible_collections/trainfs/cluster \
  python3 -B -m unittest discover --start-directory "$ROOT/test/lib/ansible" --pattern '*_test.py'
