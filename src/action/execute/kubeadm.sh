# Runs the program with all arguments.
kubeadm "$@"
