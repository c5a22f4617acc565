---
- name: Read the running members' server lines
  ansible.builtin.set_fact:
    ox_views: "{{ ox_survey | selectattr('serving') | map(attribute='servers') | list }}"
    # The members remember these hosts until a run has retired them.
    ox_former: >-
      {{ ox_survey | map(attribute='known_hosts') | flatten | unique | reject('in', ox_inventory.hosts) | list }}

- name: Plan the membership
  ansible.builtin.set_fact:
    ox_stages: "{{ ox_planned }}"
    ox_changes_members: "{{ ox_planned | length > 1 or ox_views | reject('==', ox_planned[0]) | list != [] }}"
  vars:
    ox_planned: "{{ lookup('template', 'stages.j2', convert_data=false) | trim | from_json }}"

- name: Check that the membership can change
  ansible.builtin.fail:
    msg: "{{ ox_mistakes | join(' ') }}"
  when: ox_mistakes | length > 0
  vars:
    ox_mistakes: "{{ ox_rules | rejectattr('holds') | map(attribute='otherwise') | list }}"
    ox_rules:
      - holds: "{{ not (ox_changes_members and ox_skipped) }}"
        otherwise: A change of the membership must reach all remaining members, so omit oxkeeper_skip.
      - holds: >-
          {{ ox_views != [] or ox_survey | map(attribute='servers') | flatten | map('regex_replace', '^.*=|:.*$', '')
             | select('in', ox_former) | list == [] }}
        otherwise: No member is serving, so none can be removed. Start the ensemble first, or see damaged-members.md.
      - holds: "{{ ox_stages[0] | map('split', '=') | map('first') | unique | length == ox_stages[0] | length }}"
        otherwise: >-
          A new member has the ID of one that is still in the ensemble. Apply the removal before you add a member,
          or put an unused ID into the new member's file myid in the setup directory.

- name: Show the steps of the membership
  ansible.builtin.debug:
    msg: "{{ ox_stages | map('join', ' ') | list }}"
  when: ox_changes_members
  changed_when: ansible_check_mode

- name: Include the members that leave
  when: ox_former | length > 0
  block:
    - name: Claim them
      ansible.builtin.include_tasks: call.yml
      vars:
        ox_action: claim
        ox_hosts: "{{ ox_former }}"
        ox_title: Claim the members that leave, if they can be reached
        ox_is_optional: true

    - name: Remember those that can be reached
      ansible.builtin.set_fact:
        ox_leaving: "{{ ox_replies | map(attribute='host') | list }}"
        # One of them may be the leader, which a new member cannot join before that leader lists it.
        # A host that lists none of the planned members belongs to another ensemble by now.
        ox_leaving_views: >-
          {{ ox_lists | zip(ox_lists | map('intersect', ox_stages | flatten)) | selectattr('1') | map('first') | list }}
      vars:
        ox_lists: "{{ ox_replies | selectattr('serving') | map(attribute='servers') | list }}"

# A member cannot be verified before there is a quorum, so the first round does that.
- name: Start an ensemble of which no member is serving
  ansible.builtin.include_tasks: call.yml
  vars:
    ox_action: "{{ ox_step }}"
    ox_hosts: "{{ ox_members }}"
    ox_title: "{{ 'Check the files' if ox_step == 'plan' else 'Start all members' }}"
    ox_stage: "{{ ox_stages[0] }}"
  loop: "{{ [] if ox_views or ansible_check_mode else ['plan', 'start'] }}"
  loop_control:
    loop_var: ox_step

- name: Run a round for each step of the membership
  ansible.builtin.include_tasks: round.yml
  loop: "{{ ox_stages[:1] if ansible_check_mode else ox_stages }}"
  loop_control:
    loop_var: ox_stage
    label: "{{ ox_stage | length }} members"

- name: Record the promotions in the setup directory
  ansible.builtin.include_tasks: setup.yml
  vars:
    ox_options: [--promote, "{{ ox_promoted }}"]
  loop: "{{ ox_inventory.hosts | dict2items | selectattr('value.oxkeeper_role', '==', 'joining') | map(attribute='key') | list }}"
  loop_control:
    loop_var: ox_promoted

- name: Retire the members that have left
  when: ox_former | length > 0 and not ansible_check_mode
  block:
    - name: Stop them
      ansible.builtin.include_tasks: call.yml
      vars:
        ox_action: retire
        ox_hosts: "{{ ox_leaving + ox_members }}"
        ox_title: Stop the members that have left
        ox_stage: "{{ ox_stages[-1] }}"

    - name: Say what is left to do
      ansible.builtin.debug:
        msg: >-
          Delete the principals of {{ ox_former | join(', ') }} at the KDC.
          {{ 'Make sure that the hosts which could not be reached stay off.' if ox_former != ox_leaving else '' }}

    - name: Leave them out of later rounds
      ansible.builtin.set_fact:
        ox_leaving: []
