#compdef renew
# Completion of renew for zsh, printed by `renew completions zsh`.

# Offers the services of the configuration; nothing if it does not load.
_renew_services() {
    local -a config names
    local file=${(Q)${opt_args[--config]:-${opt_args[-c]:-$config_before}}}
    [[ -n $file ]] && config=(--config ${file/#\~/$HOME})
    names=(${(f)"$($program $config validate --json 2>/dev/null |
        grep -o '"name":"[A-Za-z0-9._-]*"' | cut -d '"' -f 4)"})
    _describe service names
}

# Offers the hosts of the user's fleet, and the arguments.
_renew_hosts() {
    compadd -- "$@" $($program fleet list --json 2>/dev/null |
        sed -n '/"operators":/q; s/.*"name": "\([A-Za-z0-9._-]*\)".*/\1/p')
}

_renew_commands() {
    local -a summaries=(
        @COMMANDS@
    )
    _describe command summaries
}

_renew() {
    local curcontext=$curcontext program=$words[1] state state_descr line
    typeset -A opt_args
    local -a everywhere=(
        @GLOBAL_OPTIONS@
    )
    _arguments -C $everywhere '(-):command:_renew_commands' '(-)*::argument:->rest' && return
    [[ $state == rest ]] || return
    # The second _arguments does not see the words before the command.
    local config_before=${opt_args[--config]:-${opt_args[-c]}}
    case $words[1] in
        help) _arguments ':command:_renew_commands' ;;
        @CASES@
    esac
}

# The file is either loaded from $fpath at the first completion, or sourced.
if [[ $funcstack[1] == _renew ]]; then
    _renew "$@"
else
    compdef _renew renew
fi
