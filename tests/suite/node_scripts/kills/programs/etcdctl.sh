#!/bin/sh
# The member is healthy when a unit has started with its data.
grep -qs member/db /run/node/active/etcd /run/node/active/provision-etcd
