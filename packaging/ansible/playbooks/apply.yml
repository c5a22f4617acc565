---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.apply
- name: Bring the ensemble to the state of the setup directory
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: apply
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
