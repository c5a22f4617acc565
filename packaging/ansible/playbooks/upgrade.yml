---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.upgrade [-e oxkeeper_package=FILE]
- name: Install a package, or restart the members
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: upgrade
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
