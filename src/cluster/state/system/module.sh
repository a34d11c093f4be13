# Prints the state of the kernel module $1.
module_state "$1"
