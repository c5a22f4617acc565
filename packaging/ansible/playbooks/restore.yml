---
# ansible-playbook -i ensemble/inventory oxkeeper.ensemble.restore -e oxkeeper_backup=HOST:DIRECTORY
- name: Restore the whole ensemble from a backup
  # A limit excludes localhost, so Ansible would report success. The task must run somewhere in order to refuse the limit.
  hosts: "{{ 'localhost' if ansible_limit is not defined else 'all' if groups.all else undef(hint='Omit --limit.') }}"
  gather_facts: false
  tasks:
    - name: Plan the restore, and carry it out if it is confirmed
      ansible.legacy.oxkeeper_procedure:
        name: restore
      # A limit in ansible.cfg is meant for short tasks. oxkeeper_timeout limits each step of this one.
      timeout: 0
