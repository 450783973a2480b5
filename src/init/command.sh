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

ask() { docker container inspect --format "$1" "${2:-$container}" 2>/dev/null; }

if other=$(ask '{{.Config.WorkingDir}}') && [ "$other" != "$folder" ]; then
    echo "renew: the container $container belongs to $other, not to $folder" >&2
    echo "  -> repeat \`init\` in $folder with --replace, which chooses a free name" >&2
    exit 1
fi
# An update of renew's own container would end `wait`, so that runs in a copy of the version before.
if [ "$1" = wait ] && grep -qs '"own_stack" *: *true' "$folder/renew.json"; then
    for like in "$container-helper" "$container"; do
        image=$(ask '{{.Image}}' "$like") || continue
        exec docker run --rm --interactive --tty=$tty --no-healthcheck --network host --pid host --uts host \
            --volumes-from "$like" --user "$(ask '{{.Config.User}}' "$like")" --workdir "$folder" \
            --env-file /dev/fd/3 --env RENEW_COMMAND=$typed --label com.docker.compose.oneoff=True \
            --label com.docker.compose.project="$container" --label com.docker.compose.service="$service" \
            --label com.docker.compose.container-number=1 --entrypoint renew "$image" "$@" 3<<END
$(ask '{{range .Config.Env}}{{println .}}{{end}}' "$like" | grep '^[A-Za-z_][A-Za-z0-9_]*=')
END
    done
fi
if [ "$(ask '{{.State.Status}}')" = running ]; then
    exec docker exec --interactive --tty=$tty --env RENEW_COMMAND=$typed "$container" renew "$@"
fi
# The compose file may have moved into the repository.
used=$(ask '{{index .Config.Labels "com.docker.compose.project.config_files"}}')
if [ -z "$used" ] && [ ! -e "${files%%,*}" ]; then
    echo "renew: cannot find the container $container, nor the file $files" >&2
    echo "  -> run \`docker compose up -d\` beside renew's compose file, wherever that is now" >&2
    exit 1
fi
export COMPOSE_FILE="${used:-$files}" COMPOSE_PATH_SEPARATOR=, COMPOSE_PROGRESS=quiet
exec docker compose run --rm --no-deps $no_tty --env RENEW_COMMAND=$typed "$service" "$@"
