# Prints the swap devices in use, and those of /etc/fstab.
tail -n +2 /proc/swaps
grep -E '^[^#]*[[:space:]]swap[[:space:]]' /etc/fstab 2>/dev/null || true
