# Ends the update of a drained node (packages_pool.sh): makes a reboot due if it is wanted, and completes the record.
needs_reboot() {
    grep -qE '^(linux-(image|modules|generic|virtual|firmware)|kernel|firmware-|microcode_ctl$)|-microcode$' "$record" ||
        [ -e /run/reboot-required ] ||
        # Without /usr/local, where running containers keep a replaced shim of containerd.
        grep -qsE ' /(usr/)?(s?bin|lib[^/]*)/.* \(deleted\)$' /proc/[0-9]*/maps
}
case $mode in missing | all) exit 0 ;; esac
if [ "$mode" = always ] || { [ "$mode" = needed ] && needs_reboot; }; then
    mkdir -p "${due%/*}" && echo packages >"$due" || exit 1
fi
echo . | put /dev/stdin "$record" 644
