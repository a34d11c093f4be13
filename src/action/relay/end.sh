# Ends the relay of this host, removes its files, and prints the type of the machine.
stop && uname -m
