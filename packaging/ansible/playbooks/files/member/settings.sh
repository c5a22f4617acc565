# shellcheck shell=bash
# settings.sh: the settings of CONFIG, as the server reads them. This uses only output that release 0.7.0 has too.

# read_settings [OPTION...]: prints KEY=VALUE for each setting that is in effect, whether it comes from zoo.cfg, java.env or
# the unit. The JAAS file adds jaas.SECTION.module, .principal and .keytab. Fails if the binary reports no setting.
# shellcheck disable=SC2120 # draft.sh passes options
read_settings() {
    { oxkeeper check --json "$@" "$CONFIG" 2> /dev/null || true; } | LC_ALL=C awk '
        /^  "/ { list = $1 }
        /^      "/ {
            text = $0
            sub(/^[^:]*: "?/, "", text)
            sub(/"?,?$/, "", text)
            field[substr($1, 2, length($1) - 3)] = text
        }
        !/^    }/ { next }
        list == "\"keys\":" && field["verdict"] !~ /^(overridden|unknown|no-meaning)$/ {
            sub(/^zookeeper\./, "", field["key"])
            print field["key"] "=" (("used" in field) ? field["used"] : field["value"])
            found = 1
        }
        list == "\"jaas\":" { for (name in field) print "jaas." field["section"] "." name "=" field[name] }
        { split("", field) }
        END { exit !found }'
}

# value_in SETTINGS KEY
value_in() { key="$2=" LC_ALL=C awk 'index($0, ENVIRON["key"]) == 1 { sub(/^[^=]*=/, ""); print; exit }' <<< "$1"; }

written_setting() {
    tr '\r' '\n' 2> /dev/null < "$CONFIG" | LC_ALL=C sed -nE "s/[[:space:]]+\$//; s/^[[:space:]]*$1[[:space:]=:]+//p" | tail -n 1
}

# setting KEY: only zoo.cfg is read if the binary is missing or cannot report the value, so no guard may use this.
setting() {
    local settings value
    # The binary shortens a long value.
    if settings=$(read_settings) && value=$(value_in "$settings" "$1") && [[ $value != *... ]]; then
        printf '%s\n' "$value"
    else
        written_setting "$1"
    fi
}

# is_off KEY: succeeds only if the binary shows that the key is unset or false.
is_off() {
    local settings
    settings=$(read_settings) && grep -qixE '(false)?' <<< "$(value_in "$settings" "$1")"
}

# No flag can set this key.
members_file() {
    local file
    grep -qsa dynamicConfigFile "$CONFIG" && file=$(setting dynamicConfigFile)
    # The binary prints every path in UTF-8, which need not be the character set of the file's name.
    [ -z "${file:-}" ] || [ -e "$file" ] || file=$(written_setting dynamicConfigFile)
    echo "${file:-$CONFIG}"
}

# Prints maxSessionTimeout in seconds.
longest_session() {
    local limit tick
    limit=$(setting maxSessionTimeout | grep -oE '^[1-9][0-9]*')
    tick=$(setting tickTime | grep -oE '^[1-9][0-9]*')
    echo $(((${limit:-$((20 * ${tick:-3000}))} + 999) / 1000))
}
