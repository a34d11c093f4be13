# remove_chains PREFIXES: removes the chains of iptables with one of these prefixes, separated by `|`, and the rules that
# jump to them. A rule is data of the node: iptables-restore reads it, the shell never does.
remove_chains() (
    set -f
    for t in iptables ip6tables; do
        for v in $t $t-legacy; do
            command -v "$v-save" >/dev/null 2>&1 || continue
            saved=$("$v-save" 2>/dev/null) || continue
            printf '%s\n' "$saved" | grep -qE "(:| )($1)" || continue
            # In restore's input a chain is made empty when it is named, so name only what shall be flushed, then delete.
            for table in $(printf '%s\n' "$saved" | sed -n 's/^\*//p'); do
                rules=$(printf '%s\n' "$saved" | sed -n "/^\*$table\$/,/^COMMIT/p")
                printf '%s\n' "$rules" | grep -E '^-A ' | grep -vE "^-A ($1)" | grep -E "(-j|-g) ($1)[^ \"]*\$" | sed 's/^-A/-D/' |
                    while read -r r; do printf '*%s\n%s\nCOMMIT\n' "$table" "$r" | "$v-restore" -w -n 2>/dev/null; done
                chains=$(printf '%s\n' "$rules" | grep -oE "^:($1)[^ ]*" | tr -d :)
                for c in $chains; do $v -w -t "$table" -F "$c" 2>/dev/null; done
                for c in $chains; do $v -w -t "$table" -X "$c" 2>/dev/null; done
            done
        done
    done
)
