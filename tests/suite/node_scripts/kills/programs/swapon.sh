#!/bin/sh
. /kills/steps.sh
step swapon "$@"
grep '^/.* swap ' /etc/fstab >/run/node/swap
