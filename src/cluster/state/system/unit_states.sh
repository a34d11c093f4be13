# is_in STATES UNIT...: whether one of the units has one of these states. It ends the script when systemd does not answer.
is_in() {
    _wanted=$1 _code=0
    shift
    _states=$(systemctl is-active "$@" 2>&1) || _code=$?
    # 3 is a unit that is not active, and 4 one that does not exist. On a host without systemd, no unit runs.
    case $_code in
        0 | 3 | 4) ;;
        *) [ -d /run/systemd/system ] || return 1; echo "systemd does not answer: $_states" >&2; exit 1 ;;
    esac
    for _state in $_states; do case " $_wanted " in *" $_state "*) return 0 ;; esac; done
    return 1
}
