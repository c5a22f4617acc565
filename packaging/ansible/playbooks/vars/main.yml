---
# The options begin with oxkeeper_, and the manual describes them. Variables that begin with ox_ are internal.
ox_directory: >-
  {{ oxkeeper_directory | realpath if oxkeeper_directory is defined
     else hostvars[groups.oxkeeper[0]].inventory_dir if groups.oxkeeper | default([]) else '' }}
# In check mode, `oxkeeper setup` works on a copy.
ox_source: "{{ ox_copy.path | default(ox_directory) }}"
ox_uses_directory: "{{ ox_procedure in ['apply', 'rotate'] }}"
ox_skipped: "{{ oxkeeper_skip | default('') | split(',') | select | list }}"
ox_force: "{{ oxkeeper_force | default(false) | bool }}"
ox_package: >-
  {{ '/run/oxkeeper-ansible/package-' ~ ox_run.pid ~ (oxkeeper_package | splitext)[1] if oxkeeper_package is defined else '' }}

# The inputs of files/member/main.sh. `item` is the member.
ox_environment:
  HOST: "{{ item }}"
  PROCEDURE: "{{ 'apply' if ox_uses_directory else ox_procedure }}"
  RUN: "{{ ox_run.node }} {{ ox_run.pid }}"
  LIVE_RUNS: "{{ ox_run.live }}"
  TAKE_OVER: "{{ oxkeeper_take_over | default(false) | bool | lower }}"
  DRY_RUN: "{{ ansible_check_mode | lower }}"
  FORCE: "{{ ox_force | lower }}"
  TIMEOUT: "{{ oxkeeper_timeout | default(300) | int }}"
  CONFIG: >-
    {{ ox_inventory.vars.oxkeeper_config if ox_uses_directory
       else hostvars[item].oxkeeper_config | default(oxkeeper_config | default('')) }}
  PACKAGE: "{{ ox_package }}"
  SERVERS: "{{ ox_stage | default([]) | join(' ') }}"
  LEAST_NEED: "{{ ox_least_need | default('nothing') }}"
  IS_NEW: >-
    {{ ((ox_views | default([]) + ox_leaving_views | default([]))
        | map('join', ' ') | reject('contains', '=' ~ item ~ ':') | list != []) | lower }}
  RECONFIG: "{{ ox_state.reconfig | default(false) | lower }}"
  BACKUPS: "{{ ox_state.backups | default(none) | lower }}"
  QUIET_SECONDS: "{{ ox_survey | default([]) | map(attribute='session_timeout') | max | default(0) }}"
  MIGRATE_TO: "{{ oxkeeper_to | default('oxkeeper') }}"
  ZOOKEEPER_UNIT: "{{ oxkeeper_zookeeper_unit | default('zookeeper') }}"
ox_state: "{{ ox_inventory.vars.oxkeeper_state | default({}) }}"
