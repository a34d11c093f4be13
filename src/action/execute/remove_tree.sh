# Removes the directories in the arguments with their content.
remove_tree "$@"
