# Completion of renew for fish, printed by `renew completions fish`.

# Prints the command and the words after it, without options.
function __renew_words
    argparse -i c/config= -- (commandline -opc)[2..] 2>/dev/null
    string match -v -- '-*' $argv ''
end

function __renew_needs_command
    __renew_right_after ''; or __renew_right_after help
end

function __renew_right_after
    set -l words (__renew_words | string match -v '')
    test "$words" = "$argv"
end

function __renew_within
    contains -- $argv (__renew_words)[1]
end

# Prints the services of the configuration; nothing if it does not load.
function __renew_services
    argparse -i c/config= -- (commandline -opc) 2>/dev/null; or return
    set -l config
    set -q _flag_config; and set config --config (string replace -r '^~' -- $HOME $_flag_config)
    $argv[1] $config validate --json 2>/dev/null |
        string match -ar '(?<="name":")[A-Za-z0-9._-]+(?=")'
end

# Prints the hosts of the user's fleet.
function __renew_hosts
    set -l program (commandline -opc)[1]
    $program fleet list --json 2>/dev/null |
        sed -n '/"operators":/q; s/.*"name": "\([A-Za-z0-9._-]*\)".*/\1/p'
end

complete -c renew -f
