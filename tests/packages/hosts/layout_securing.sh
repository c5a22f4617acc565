# shellcheck shell=bash disable=SC2154,SC2016 # layouts.sh sets $row; quoted scripts are expanded on the hosts
# layout_securing.sh: follows securing.md for one row of layouts.sh, with the branches that the page gives for such a site.

# edit_for_stage STEP: leaves out the lines that the site has already, or cannot use.
edit_for_stage() {
    local omitted=''
    [ "${row[tls]}" = none ] || omitted+='/^# TLS for clients/,/^#/{/^#/!d};'
    [ "${row[tls]}" != all ] || omitted+='/^# TLS between members/,/^#/{/^#/!d};'
    [ "${row[sasl]}" != digest ] || omitted+='/^quorum.auth/d'
    step admin securing "$1" "cat() { sed '$omitted'; }"
}

prepare_authentication() {
    case ${row[sasl]} in
        none) step admin securing new-kerberos ;;
        kerberos) step admin securing own-kerberos && on admin 'sh ensemble/kadmin.sh' ;;
    esac
}

apply_stage() { play apply && reports_health zk1 && takes_backup zk1; }
restart_members() { on admin 'ansible-playbook -i ensemble/inventory oxkeeper.ensemble.upgrade -e oxkeeper_timeout=90'; }
tls_shell() { echo "timeout 60 oxkeeper shell -server $(client_address "$1" 2281) ${row[trust]:---tls-ca ensemble/clients/ca.pem}"; }

# secured_client HOST COMMAND...: a client keeps the credentials and the TLS settings that it had before.
secured_client() { on admin "$(tls_shell "$1") ${row[login]:-$CLIENT_LOGIN} ${*:2}"; }
serves_secured_client() { secured_client "$1" create -s /written && secured_client "$1" get /kept | grep -x precious; }

is_closed() {
    ! on admin ": > /dev/tcp/${ADDRESS[$1]}/2181" && ! on admin "$(tls_shell "$1") get /kept" &&
        on "$1" '[ "$(oxkeeper check | grep -oE " (sslQuorum|quorum.auth.serverRequireSasl|portUnification)=true " | sort | xargs)" = \
            "quorum.auth.serverRequireSasl=true sslQuorum=true" ]' || return 1
    [[ ${row[trust]} != *--tls-cert* ]] || ! on admin "$(tls_shell "$1" | sed 's/--tls-cert.*//') $CLIENT_LOGIN get /kept"
}

close_dynamic_ports() {
    if on zk1 "grep ^reconfigEnabled=true ${row[config]}"; then
        step admin securing close-ports && restart_members
    elif on zk1 "grep ^dynamicConfigFile ${row[config]}"; then
        each on "sed -i 's/;.*//' ${row[config]}.dynamic" && restart_members
    fi
}

equip_administrator() {
    on admin 'cp company.pem ensemble/admin/ca.pem' && { [[ ${row[trust]} != *--tls-cert* ]] || on admin 'cp client.pem ensemble/admin'; }
}

site_accepts() {
    [ "${row[tls]}" != all ] || equip_administrator || return 1
    step admin securing copy && prepare_authentication && refuses_second_tls && edit_for_stage accept &&
        heed_plan && apply_stage && keeps_site_client && serves_administrator
}

site_uses() { edit_for_stage use && apply_stage && keeps_site_client; }

site_requires() {
    [ "${row[tls]}" != clients ] || equip_administrator || return 1
    on admin 'systemctl stop client' && edit_for_stage require && apply_stage && close_dynamic_ports &&
        each serves_secured_client && each is_closed && serves_administrator
}

serves_administrator() {
    local login=''
    [ "${row[sasl]}" != digest ] || login=${row[login]}
    on admin "timeout 60 sh ensemble/shell.sh $login get /kept | grep -x precious"
}

site_is_secured() { site_accepts && site_uses && site_requires; }
