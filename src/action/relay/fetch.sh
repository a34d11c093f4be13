# Fetches the blob that the order on standard input names. $1 and $2, the blob and its source, are for the journal.
exec $program relay fetch
