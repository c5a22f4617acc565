# shellcheck shell=sh
# Source this file at the end of the component's environment script. It expects this directory at
# {{installed}}/{{folder}}.
oxkeeper_flags="{{flags}} \
    -Doxkeeper.client.host={{client_host}}"

# oxkeeper_jaas FILE FLAGS: prints the flag for a JAAS file in this directory, unless FLAGS already name a JAAS file.
# A JVM reads only one, so copy the Client section into the component's own file in that case.
oxkeeper_jaas() {
    case $2 in
        *-Djava.security.auth.login.config=*) ;;
        *) echo "-Djava.security.auth.login.config={{installed}}/{{folder}}/$1" ;;
    esac
}
