#!/bin/sh
# Adds a member to the running ensemble or changes its role: sh reconfig.sh server.ID=HOST:2888:3888:ROLE
# `reconfig -add` requires a client port in the line, which the member would open without TLS. This script therefore
# sends the whole list, on the condition that nobody has changed it in the meantime.
set -eu
dir=$(dirname "$0")
line=${1:?"give a line such as server.4=zk4.example.com:2888:3888:observer"}

config=$(sh "$dir/shell.sh" config)
version=$(printf '%s\n' "$config" | sed -n 's/^version=//p')
others=$(printf '%s\n' "$config" | awk -F= -v key="${line%%=*}" '/^server\./ && $1 != key' | paste -sd, -)
exec sh "$dir/shell.sh" reconfig -v "${version:?}" -members "${others:?},$line"
