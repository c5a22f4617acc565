---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.restore -e oxkeeper_backup=HOST:DIRECTORY
- name: Restore the whole ensemble from a backup
  # With a limit, Ansible would skip this play, and report success.
  hosts: >-
    {{ 'localhost' if ansible_limit is not defined else undef(hint=
    'The playbook needs all members, so omit --limit.') }}
  gather_facts: false
  tasks:
    - name: Plan the restore, and carry it out if it is confirmed
      ansible.legacy.oxkeeper_procedure:
        name: restore
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
