#!/bin/sh
# Written by `renew init`.
# Runs a command of renew in its container, or in a new one while that is stopped.
container=CONTAINER
service=SERVICE
files=FILES
folder=FOLDER

[ $# -gt 0 ] || set -- --help
if [ ! . -ef "$folder" ]; then
    case " $* " in *" --compose "*)
        echo "renew: in its container, renew can check only its own clone" >&2
        echo "  -> type this in $folder, or install renew to check another clone" >&2
        exit 1 ;;
    esac
fi
# renew's advice names this script as it can be typed.
typed=
[ ! "$(command -v renew)" -ef "$0" ] || typed=renew
# A terminal in the container would mix both outputs, and change the ends of lines in a file.
tty=false no_tty=-T
[ -t 0 ] && [ -t 1 ] && [ -t 2 ] && tty=true no_tty=

ask() { docker container inspect --format "$1" "$container" 2>/dev/null; }

if other=$(ask '{{.Config.WorkingDir}}') && [ "$other" != "$folder" ]; then
    echo "renew: the container $container belongs to $other, not to $folder" >&2
    echo "  -> repeat \`init\` in $folder with --replace, which chooses a free name" >&2
    exit 1
fi
if [ "$(ask '{{.State.Status}}')" = running ]; then
    exec docker exec --interactive --tty=$tty --env RENEW_COMMAND=$typed "$container" renew "$@"
fi
# The compose file may have moved into the repository.
used=$(ask '{{index .Config.Labels "com.docker.compose.project.config_files"}}')
export COMPOSE_FILE="${used:-$files}" COMPOSE_PATH_SEPARATOR=, COMPOSE_PROGRESS=quiet
exec docker compose run --rm --no-deps $no_tty --env RENEW_COMMAND=$typed "$service" "$@"
