# Runs the unit of the scheduled backups. When it fails, the output is the end of its log.
systemctl start provision-etcd-snapshot.service || {
    echo "the unit has failed"
    journalctl --no-pager -o cat -n 12 -u provision-etcd-snapshot.service
}
exit 0
