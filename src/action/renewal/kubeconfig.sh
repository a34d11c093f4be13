# Updates the kubeconfig $1 and keeps its key. Standard input has two lines of base64: the CAs and the client
# certificate. An empty or missing line keeps the current value.
umask 077
read -r ca || exit 1
read -r cert || cert=
remove_partial "$1"
new=$(beside "$1") && cp -p -- "$1" "$new" || exit 1
sed -e 's|^||' ${ca:+-e "s|^\( *certificate-authority-data: \).*|\1$ca|"} ${cert:+-e "s|^\( *client-certificate-data: \).*|\1$cert|"} "$1" >"$new" || exit 1
sync "$new" && mv -fT -- "$new" "$1"
