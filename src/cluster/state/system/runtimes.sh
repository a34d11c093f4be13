# Prints the container runtimes that provision did not install, whether it has saved their files, and `end`.
other_runtimes
[ ! -d /var/lib/provision-runtime ] || echo saved
echo end
