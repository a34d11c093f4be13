# Creates the trust file, and adds the programs that are installed already. Arguments: the path and the sha256 of each.
if [ ! -e $trust_file ]; then
    mkdir -p ${trust_file%/*} && echo '# Written by provision' >$trust_file && chmod 644 $trust_file || exit 1
fi
programs=
while [ $# -gt 0 ]; do
    if [ -f "$1" ] && [ "$(sha256 "$1")" = "$2" ]; then programs="$programs $1"; fi
    shift 2
done
# shellcheck disable=SC2086 # No path contains white space.
trust $programs
