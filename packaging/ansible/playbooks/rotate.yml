---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.rotate -e oxkeeper_rotate=ca|secret
- name: Rotate the CA or the session secret
  # With a limit, Ansible would skip this play, and report success.
  hosts: >-
    {{ 'localhost' if ansible_limit is not defined else undef(hint=
    'The playbook needs all members, so omit --limit.') }}
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: rotate
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
