---
# ansible-playbook -i HOST,HOST,HOST oxkeeper.ensemble.migrate [-e oxkeeper_package=FILE | -e oxkeeper_to=zookeeper]
- name: Replace ZooKeeper, or go back to it
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Plan the change, and make it on one member at a time
      ansible.legacy.oxkeeper_procedure:
        name: migrate
