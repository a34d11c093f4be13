# Prints what provision has stored on this host, one thing on each line, then "end". With $1 = node also the images of
# containerd, and those that its containers use.
files() { [ ! -d "$2" ] || find "$2/" -maxdepth 1 -type f -name "$3" -exec stat -c "$1 %Y %n" {} +; } # KIND DIR NAME
files blob /var/lib/provision/blobs/sha256 '*' && files snapshot /var/lib/provision/snapshots 'before-*.db' &&
    files rollback /var/lib/provision/upgrade 'before-*' || exit 1
if [ "$1" = node ]; then
    images=$(ctr -n k8s.io images ls) && containers=$(ctr -n k8s.io containers ls) || exit 1
    printf '%s\n' "$images" | awk 'NR > 1 { print "image", $1, $3, $NF }'
    printf '%s\n' "$containers" | awk 'NR > 1 { print "used", $2 }'
fi
echo end
