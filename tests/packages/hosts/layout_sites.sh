# shellcheck shell=bash disable=SC2154,SC2016 # layouts.sh sets $row; quoted scripts are expanded on the hosts
# layout_sites.sh: builds the ZooKeeper ensemble of one row of layouts.sh, and connects a client as that site does.

host_name() { # host_name HOST
    case ${row[names]}:$1 in
        short:*) echo "hadoop10${1#zk}" ;;
        capitals:zk1) echo Master ;;
        capitals:*) echo "Slave$((${1#zk} - 1))" ;;
        *) echo "$1.example.com" ;;
    esac
}

listed_name() { if [ "${row[names]}" = addresses ]; then echo "${ADDRESS[$1]}"; else host_name "$1"; fi; }
listed_id() { echo $((${1#zk} - 1 + row[first_id])); }
client_address() { echo "$(host_name "$1"):$2"; } # client_address HOST PORT
connect_string() { each client_address "$1" | paste -sd,; }

# server_line HOST [SUFFIX]: HOST in the suffix stands for the member's name.
server_line() { echo "server.$(listed_id "$1")=HOST:2888:3888${2:-}" | sed "s/HOST/$(listed_name "$1")/g"; }

append_to() { # append_to HOST FILE LINE...
    mkdir -p "$work/$1/root${2%/*}" && printf '%s\n' "${@:3}" >> "$work/$1/root$2"
}

configure_member() { append_to "$1" "${row[config]}" "${@:2}"; }

# keep_data_in HOST DIRECTORY
keep_data_in() { append_to "$1" "$2/myid" "$(listed_id "$1")" && on "$1" "chown -R ${row[account]}: $2"; }

export_key() { # export_key HOST KEYTAB PRINCIPAL
    on admin "rm -f exported.keytab; kadmin.local getprinc $3 || kadmin.local addprinc -randkey $3
        kadmin.local ktadd -norandkey -k exported.keytab $3" &&
        install -D -m 400 "$work/admin/root/root/exported.keytab" "$work/$1/root$2"
}

add_kerberos_login() { # add_kerberos_login HOST JAAS_FILE SECTION KEYTAB PRINCIPAL
    export_key "$1" "$4" "$5" && on "$1" "chown ${row[account]} $4" &&
        append_to "$1" "$2" "$3 {" '  com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true' \
            "  useTicketCache=false keyTab=\"$4\" principal=\"$5@EXAMPLE.COM\";" '};'
}

# issue_company_certificate HOST FILE: writes a key and a certificate from the site's own CA.
issue_company_certificate() {
    local request='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 400'
    on admin "[ -e company.pem ] || $request -subj /CN=company -keyout company.key -out company.pem
        $request -CA company.pem -CAkey company.key -subj /CN=$1 -addext basicConstraints=CA:FALSE \
            -addext subjectAltName=DNS:$1.example.com,IP:${ADDRESS[$1]} -keyout - > issued.pem" &&
        install -D -m 600 "$work/admin/root/root/issued.pem" "$work/$1/root$2"
}

add_host_name() { append_to "$2" /etc/hosts "${ADDRESS[$1]} $(host_name "$1")"; } # add_host_name HOST ON_HOST

create_layout_member() {
    local home=${row[home]}
    create "$1" && each add_host_name "$1" && unpack_release "$1" "${row[release]}" "$home" &&
        on "$1" "hostname $(host_name "$1"); id ${row[account]} || useradd -m ${row[account]}" &&
        configure_member "$1" tickTime=2000 initLimit=10 syncLimit=30 preAllocSize=1024 admin.enableServer=false &&
        "layout_${row[name]}" "$1" || return 1
    [ "${row[account]}" = root ] || on "$1" "chown -R ${row[account]}: $home ${row[config]%/*}"
}

start_by_script() {
    on admin "ssh $1.example.com runuser -u ${row[account]} -- env -C ${row[home]} bin/zkServer.sh start ${row[config]}"
}

start_by_unit() {
    append_to "$1" /etc/systemd/system/zookeeper.service '[Service]' "User=${row[account]}" "WorkingDirectory=${row[home]}" \
        "ExecStart=${row[home]}/bin/zkServer.sh start-foreground ${row[config]}" '[Install]' WantedBy=multi-user.target &&
        on "$1" 'systemctl enable --now zookeeper'
}

site_shell() { echo "oxkeeper shell -waitforconnection -server $(connect_string "${row[port]}") ${row[login]} ${row[trust]}"; }

# The znode /session lasts for as long as the session of a client that has the site's first settings.
start_site_client() {
    eventually on admin "timeout 30 $(site_shell) ls /" &&
        on admin "$(site_shell) create /kept precious
            systemd-run --unit=client -d sh -c '{ echo create -e /session; sleep infinity; } | $(site_shell)'" &&
        eventually keeps_site_client
}

keeps_site_client() { on admin "timeout 60 $(site_shell) stat /session; timeout 60 $(site_shell) get /kept | grep -x precious"; }

create_layout() {
    destroy zk4
    each destroy && create_admin_host && each add_host_name admin && install_package admin new &&
        export_key admin /root/client.keytab client && issue_company_certificate admin /root/client.pem &&
        each create_layout_member && each "start_by_${row[launcher]}" && start_site_client
}
