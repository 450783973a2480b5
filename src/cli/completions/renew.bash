# Completion of renew for bash, printed by `renew completions bash`.

# Prints the options of command $1.
_renew_options() {
    echo '@GLOBAL_OPTIONS@'
    case $1 in
        @OPTIONS@
    esac
}

# Sets `offer` for the value of option $2 of command $1. Fails if it takes none.
_renew_value() {
    case $1:$2 in
        @VALUES@
        *) return 1 ;;
    esac
}

# Sets `offer` for the operand of command $1 that follows $2 others.
_renew_operand() {
    case $1:$2 in
        :0 | help:0) offer='@COMMANDS@' ;;
        @OPERANDS@
        *) offer='' ;;
    esac
}

# Prints the hosts of the user's fleet.
_renew_hosts() {
    "${COMP_WORDS[0]}" fleet list --json 2>/dev/null |
        sed -n '/"operators":/q; s/.*"name": "\([A-Za-z0-9._-]*\)".*/\1/p'
}

_renew() {
    local current=${COMP_WORDS[COMP_CWORD]#=} command='' option='' offer='' operands=0 word
    local -a config=()
    COMPREPLY=()
    for word in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
        # bash splits --option=value into three words.
        [[ $word == = ]] && continue
        if [[ $option ]]; then
            [[ $option == -c || $option == --config ]] && config=(--config "${word/#\~/$HOME}")
            option=''
        elif [[ $word == -- ]]; then
            return 0
        elif [[ $word == -* ]]; then
            _renew_value "$command" "$word" && option=$word
        elif [[ $command ]]; then
            ((++operands))
        else
            command=$word
        fi
    done
    case $option:$current in
        :-*) offer=$(_renew_options "$command") ;;
        :*) _renew_operand "$command" "$operands" ;;
    esac
    case $offer in
        :files)
            compopt -o filenames 2>/dev/null
            mapfile -t COMPREPLY < <(compgen -f -- "$current")
            return ;;
        :services)
            offer=$("${COMP_WORDS[0]}" "${config[@]}" validate --json 2>/dev/null |
                grep -o '"name":"[A-Za-z0-9._-]*"' | cut -d '"' -f 4) ;;
    esac
    mapfile -t COMPREPLY < <(compgen -W "$offer" -- "$current")
}

complete -F _renew renew
