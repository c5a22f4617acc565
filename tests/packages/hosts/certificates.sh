# shellcheck shell=bash disable=SC2154,SC2016 # hosts.sh sets $work; quoted scripts are expanded on the hosts
# certificates.sh: follows docs/guide/certificates.md on the ensemble of the tutorial.

presented() { # presented HOST: prints the certificate of its client port.
    on admin "{ openssl s_client -connect $1.example.com:2281 2> /dev/null || true; } | openssl x509"
}

presents_issued() { # presents_issued HOST: it presents the certificate that `oxkeeper setup` issued last.
    presented "$1" > "$work/presented" &&
        on admin "openssl x509 -in ensemble/hosts/$1.example.com/server.crt" | cmp - "$work/presented"
}

# roll_out STEP: runs the step on the administration host, and installs its result without a restart.
roll_out() {
    local before
    before=$(each process_id)
    step admin certificates "$1" && step admin setup copy-all && each step setup install-certificates &&
        eventually each presents_issued && each serves && eventually each is_healthy && [ "$(each process_id)" = "$before" ]
}

# The certificate is from the right CA, but allows only server authentication, so the other members would refuse it.
install_bad_certificate() {
    on admin 'umask 077
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=zk1.example.com -CA ensemble/ca/ca.pem -CAkey ensemble/ca/ca.key \
            -days 365 -addext subjectAltName=DNS:zk1.example.com -addext basicConstraints=CA:FALSE \
            -addext extendedKeyUsage=serverAuth -keyout - > bad.pem
        scp bad.pem zk1.example.com:/etc/oxkeeper/server.pem'
}

# zk1 keeps running, and needs new connections to both other members, with whatever it has loaded.
survives_elections() { restart zk2 && restart zk3 && each serves; }

scenario_renewal() {
    local before
    need_ensemble || return
    before=$(presented zk2)
    holds 'a member gets a certificate that the others would refuse' install_bad_certificate
    holds 'its metrics report that' eventually metric zk1 '^oxkeeper_problem.*certificate_rejected.* 1$'
    fails 'status --ensemble reports it' certificate_rejected on zk2 "oxkeeper status --ensemble --config $CONFIG"
    fails 'check reports it' 'must include serverAuth and clientAuth' finds_nothing zk1 "oxkeeper check $CONFIG"
    holds 'the member stays in the ensemble while the others restart' survives_elections
    holds 'a renewal needs no restart, and clears the problem' roll_out renew
    holds 'the certificate is a new one' test "$(presented zk2)" != "$before"
    holds 'the members accept the new certificates' survives_elections
}

scenario_rotation() {
    local stage
    need_ensemble || return
    on admin 'cp ensemble/hosts/zk1.example.com/server.crt old.crt && scp -q old.crt zk1.example.com:'
    holds 'a member trusts the old CA' on zk1 'openssl verify -CAfile /etc/oxkeeper/ca.pem old.crt'
    for stage in start switch finish; do
        holds "$stage: installed without a restart" roll_out "rotate-$stage"
        holds "$stage: the members accept each other" survives_elections
    done
    fails 'the member no longer trusts the old CA' 'unable to get local issuer certificate|certificate signature failure' \
        on zk1 'openssl verify -CAfile /etc/oxkeeper/ca.pem old.crt'
}
