# saved_rules: prints what each variant of iptables saves, after a line "variant PROGRAM". A variant fails where the kernel
# lacks its modules, so this fails only when the host has iptables and no variant of it lists its rules.
saved_rules() (
    listed=''
    for v in iptables iptables-legacy ip6tables ip6tables-legacy; do
        command -v "$v-save" >/dev/null 2>&1 || continue
        saved=$("$v-save" 2>/dev/null) || { listed=${listed:-no}; continue; }
        listed=yes
        printf 'variant %s\n%s\n' "$v" "$saved"
    done
    [ "$listed" != no ] || { echo 'failed to list the rules of iptables: see iptables-save' >&2; exit 1; }
)
# chains_named PREFIXES: prints the chains of iptables with one of these prefixes, separated by `|`. A built-in chain has a
# policy, and never counts.
chains_named() (
    saved=$(saved_rules) || exit 1
    printf '%s\n' "$saved" | sed -nE "s/^:(($1)[^ ]*) - .*/\1/p"
)
# remove_chains PREFIXES: removes the chains of chains_named, and the rules that jump to them. Fails, and names them, when
# some remain. A rule is data of the node: iptables-restore reads it, the shell never does.
remove_chains() (
    set -f
    for v in iptables iptables-legacy ip6tables ip6tables-legacy; do
        command -v "$v-save" >/dev/null 2>&1 || continue
        saved=$("$v-save" 2>/dev/null) || continue
        for table in $(printf '%s\n' "$saved" | sed -n 's/^\*//p'); do
            rules=$(printf '%s\n' "$saved" | sed -n "/^\*$table\$/,/^COMMIT/p")
            chains=$(printf '%s\n' "$rules" | sed -nE "s/^:(($1)[^ ]*) - .*/\1/p")
            [ -n "$chains" ] || continue
            printf '%s\n' "$rules" | prefixes=$1 LC_ALL=C awk '
                $1 ~ "^:(" ENVIRON["prefixes"] ")" && $2 == "-" { goes[substr($1, 2)] }
                $1 == "-A" && !($2 in goes) && $(NF - 1) ~ /^-[jg]$/ && $NF in goes { print "-D" substr($0, 3) }' |
                while read -r r; do printf '*%s\n%s\nCOMMIT\n' "$table" "$r" | "$v-restore" -w -n 2>/dev/null || :; done
            for c in $chains; do $v -w -t "$table" -F "$c" 2>/dev/null || :; done
            for c in $chains; do $v -w -t "$table" -X "$c" 2>/dev/null || :; done
        done
    done
    left=$(chains_named "$1") || exit 1
    [ -n "$left" ] || exit 0
    printf '%s\n' "$left" | head -n 10 | sed 's/^/failed to remove the chain /' >&2
    echo 'remove the rules that jump to these chains, or reboot the host, and run the same command again' >&2
    exit 1
)
# NodeLocal DNS adds its rules to the built-in chains, and removes them only when it ends in order.
dns_cache_comment='NodeLocal DNS Cache: '
# commented_rules PREFIX: prints each rule with a comment that starts so, as "PROGRAM TABLE CHAIN ARGUMENT...".
commented_rules() (
    saved=$(saved_rules) || exit 1
    printf '%s\n' "$saved" | LC_ALL=C awk -v prefix="$1" '
        /^variant ip6?tables(-legacy)?$/ { program = $2 }
        /^\*/ { table = substr($0, 2) }
        $1 == "-A" && index($0, "--comment \"" prefix) { print program, table, substr($0, 4) }'
)
remove_commented_rules() ( # PREFIX
    commented_rules "$1" 2>/dev/null | while read -r v table rule; do
        printf '*%s\n-D %s\nCOMMIT\n' "$table" "$rule" | "$v-restore" -w -n 2>/dev/null
    done
    left=$(commented_rules "$1") || exit 1
    [ -z "$left" ] || { echo "failed to remove the rules with the comment \"$1\": reboot the host" >&2; exit 1; }
)
# nft_tables_named NAME: prints the tables of nftables with this name, as "table FAMILY NAME".
# A host without nft, or a kernel without nf_tables, has none.
nft_tables_named() (
    command -v nft >/dev/null 2>&1 || exit 0
    tables=$(LC_ALL=C nft list tables 2>&1) || case $tables in
    *'not supported'* | *'Invalid argument'*) ;;
    *) echo 'failed to list the tables of nftables: see nft list tables' >&2; exit 1 ;;
    esac
    printf '%s\n' "$tables" | sed -n "/^table [a-z6]* $1\$/p"
)
remove_nft_tables() ( # NAME
    tables=$(nft_tables_named "$1") || exit 1
    [ -n "$tables" ] || exit 0
    printf '%s\n' "$tables" | while read -r _ family name; do nft delete table "$family" "$name" || exit 1; done
)
