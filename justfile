# The commands that CI runs, by name.

# A lab cluster from nothing
lab:
    cargo build && sudo target/debug/provision lab up

# The tests that need no root
test:
    tests/run

# The tests that need root, packages or a real cluster
test-cluster:
    tests/run --cluster

# Random commands with faults on a real cluster, under the watcher; the shape is `workers` or `both`
walk SEED STEPS SHAPE="workers":
    tests/run --walk {{SEED}} {{STEPS}} {{SHAPE}}

# The packages of the last commit for amd64 and arm64, in target/dist
release:
    release/build.sh

# One node that is a virtual machine: kernel modules, sysctls, swap, cgroup v2, a reset in the middle of a phase
vm *ARGS:
    tests/lab/vm.sh {{ARGS}}

# The tests that need no root, and the documentation of the source
quick: test
    RUSTDOCFLAGS=-Dwarnings cargo doc --no-deps

# The simulated faults without sampling, which takes long, and a table of the faults
faults:
    rm -rf target/faults
    cargo test --lib lease
    PROVISION_TEST_CALLS=1 CARGO_PROFILE_DEV_OPT_LEVEL=2 cargo test --test suite -- --include-ignored --skip=::scale::benchmark convergence:: backup::restore:: certs::renew:: ssh:: node_scripts::kills::
    tests/faults/table.sh

# Installation, a run without changes and an upgrade, against a baseline script, KubeMarine and further peers
bench *PEERS:
    tests/bench/cluster.sh tests/bench/peers/kubemarine.sh {{PEERS}}

# The other benchmarks: large fleets, a slow link, small changes, and the bundle against other tools
bench-more:
    tests/bench/commands.py
    tests/bench/plan.sh
    tests/bench/fleet.sh
    tests/bench/changes.sh
    tests/bench/drain.sh
    tests/bench/one_node.sh
    tests/bench/bundle.sh

# The build of an earlier commit and of the last one; PART is `library`, `release` or `tests`
bench-build PART COMMIT:
    tests/bench/build.sh {{PART}} {{COMMIT}} HEAD

# The diagrams of the manual; needs Graphviz
diagram:
    dot -Tsvg docs/bundle-path.dot -o docs/src/examples/bundle-path.svg
    dot -Tsvg docs/endpoint-modes.dot -o docs/src/examples/endpoint-modes.svg
