# The arguments of the scripts that reset a host. White space separates the names of a list, and no name contains any.
aside='' keeps='' units='' files='' dirs='' selinux=''
interfaces='' chain_prefixes='' rule_comments='' nft_tables='' route_tables='' route_protocols='' mounts='' paths=''
for argument; do
    case $argument in
    aside=*) aside=${argument#*=} ;;
    keeps=*) keeps=${argument#*=} ;;
    units=*) units=${argument#*=} ;;
    files=*) files=${argument#*=} ;;
    dirs=*) dirs=${argument#*=} ;;
    selinux=*) selinux=${argument#*=} ;;
    interfaces=*) interfaces=${argument#*=} ;;
    chain_prefixes=*) chain_prefixes=${argument#*=} ;;
    rule_comments=*) rule_comments=${argument#*=} ;;
    nft_tables=*) nft_tables=${argument#*=} ;;
    route_tables=*) route_tables=${argument#*=} ;;
    route_protocols=*) route_protocols=${argument#*=} ;;
    mounts=*) mounts=${argument#*=} ;;
    paths=*) paths=${argument#*=} ;;
    *) refuse_argument "$argument" ;;
    esac
done
