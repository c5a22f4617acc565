---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.upgrade [-e oxkeeper_package=FILE]
- name: Install a package, or restart the members
  # With a limit, Ansible would skip this play, and report success.
  hosts: >-
    {{ 'localhost' if ansible_limit is not defined else undef(hint=
    'The playbook needs all members, so omit --limit.
    To try a change on one member first, use -e oxkeeper_only=HOST. To leave out one that is down, use -e oxkeeper_skip=HOST.') }}
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: upgrade
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
