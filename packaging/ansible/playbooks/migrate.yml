---
# ansible-playbook -i HOST,HOST,HOST oxkeeper.ensemble.migrate [-e oxkeeper_package=FILE | -e oxkeeper_to=zookeeper]
- name: Replace ZooKeeper, or go back to it
  # A limit excludes localhost, so Ansible would report success. The task must run somewhere in order to refuse the limit.
  hosts: "{{ 'localhost' if ansible_limit is not defined else 'all' if groups.all else undef(hint='Omit --limit.') }}"
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: migrate
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
