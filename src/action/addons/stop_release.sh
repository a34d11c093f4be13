# Ends the wait of the helm that changes the release $1 in the namespace $2. helm then acts as after its timeout.
pid=$(cat "/run/provision/helm-$2.$1/pid") && [ "$(cat "/proc/$pid/comm")" = helm ] && kill -s TERM "$pid"
