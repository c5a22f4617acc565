#!/bin/sh
# Creates the principals and keytabs that are missing, for the super user and for every host.
#   on the KDC:  sh kadmin.sh
#   elsewhere:   sh kadmin.sh kadmin -p admin/admin
set -eu
dir=$(dirname "$0")
for script in "$dir"/admin/kadmin.sh "$dir"/hosts/*/kadmin.sh; do
    sh "$script" "$@"
done
