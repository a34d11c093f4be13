# Prints what uninstall.sh would remove, as `file PATH` and `directory PATH`, then `end`. White space separates the names:
# $1 files, $2 directories, $3 the paths of the site that stay.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
spare "$3"
for f in $1; do ! is_own_file "$f" || echo "file $f"; done
has_entries() { echo "directory $planned"; }
for planned in $2; do with_content has_entries "$planned" || exit 1; done
echo end
