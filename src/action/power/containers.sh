# Prints the running containers of the group $1, then "end". The other arguments are those of `running`.
running "$@" && echo end
