---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.apply
- name: Bring the ensemble to the state of the setup directory
  # With a limit, Ansible would skip this play, and report success.
  hosts: >-
    {{ 'localhost' if ansible_limit is not defined else undef(hint=
    'The playbook needs all members, so omit --limit.
    To try a change on one member first, use -e oxkeeper_only=HOST. To leave out one that is down, use -e oxkeeper_skip=HOST.') }}
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: apply
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
