# shellcheck shell=sh
# Source this file from the component's environment script. It expects this directory at {{installed}}/{{folder}}.
{{variable}}="{{inherited}} \
    {{flags}} \
    -Djava.security.auth.login.config={{installed}}/{{folder}}/jaas.conf \
    -Doxkeeper.client.host={{client_host}}"
export {{variable}}
