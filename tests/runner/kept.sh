# shellcheck shell=bash disable=SC2034,SC2154 # the other parts of tests/run set and use these variables
# A part of tests/run: the lab that the life and the scenarios share. tests/suite/lab/kept.rs creates it.

export PROVISION_LAB_KEPT=$kept/lab
kept_lab_name=life

# All work trees of a machine share the kept lab, so a run waits for the end of another.
lock_labs() {
    mkdir -p "$kept"
    exec 9>"$kept/lab.lock"
    flock --nonblock 9 || { echo "Waiting for another tests/run, which uses a lab."; flock 9; }
}

is_installed() {
    [ -e "$PROVISION_LAB_KEPT/installed" ] && grep -qsx "$PROVISION_TEST_SHAPE" "$PROVISION_LAB_KEPT/shape"
}

# A cache may have the files without the containers.
has_kept_lab() {
    is_installed && "$program" lab list | cut -f1 | grep -x "$kept_lab_name" >/dev/null
}

has_lab_for() { # NAME of a lab test
    [ "$1" = life::install ] || ! uses_kept_lab "$1" || has_kept_lab
}

remove_kept_lab() {
    PROVISION_LAB_DIR=$PROVISION_LAB_KEPT/labs PROVISION_STATE=$PROVISION_LAB_KEPT/state \
        "$program" lab down --name "$kept_lab_name" || broken=1
    rm -rf "$PROVISION_LAB_KEPT"
}

# Gives the evidence the name of its test, so that the next failure on this lab does not replace it.
name_evidence() { # NAME
    [ -e "lab-evidence/$kept_lab_name" ] || return 0
    rm -rf "lab-evidence/${1#*::}"
    mv "lab-evidence/$kept_lab_name" "lab-evidence/${1#*::}"
}

scenarios() { # NAMES, separated by white space
    [[ $1 = life::install* ]] || has_kept_lab || lab_tests life::install
    lab_tests "$1"
    ! has_kept_lab || closing+="The lab is kept in $PROVISION_LAB_KEPT. To remove it: tests/run --remove-lab"
}
