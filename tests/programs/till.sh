#!/bin/sh
# Takes rows at GET /cgi-bin/till?ROW, and adds the name of its image to each. With UPSTREAM it passes them
# on, and otherwise it appends them to /data/rows. The answer confirms a row as it was stored.
#
# Its arguments are steps. The end of a tag can make it fail after them:
#   -brittle  takes rows for a second, and exits
#   -bad      never listens, and exits after a second
#   -stuck    never listens, and exits once the data has the file go-VERSION, or after twenty seconds
read -r image _ </VERSION
tag=${image#*:}
version=${tag%-*}

request() {
    case ${UPSTREAM:+remote}:$1 in
    remote:schema* | remote:go-*) busybox timeout 10 wget -qO- "http://$UPSTREAM/cgi-bin/till?$1" ;;
    remote:*) busybox timeout 10 wget -qO- "http://$UPSTREAM/cgi-bin/till?$1,$image" ;;
    :go-*) [ -e "/data/$1" ] ;;
    :schema) cat /data/schema 2>/dev/null || echo 0 ;;
    :schema=*) echo "${1#*=}" >/data/next && mv /data/next /data/schema ;;
    *) echo "$1,$image" >>/data/rows && echo "$1,$image" ;;
    esac
}

insist() {
    for _ in $(seq 25); do
        request "$1" && return
        sleep 0.2
    done
    return 1
}

pause() {
    sleep "$1" &
    wait $!
}

if [ -n "${GATEWAY_INTERFACE:-}" ]; then
    answer=$(request "$QUERY_STRING") || printf 'Status: 503 Away\r\n'
    printf 'Content-Type: text/plain\r\n\r\n%s\n' "$answer"
    exit
fi

# A guest is a command beside the program of a container.
[ -n "${GUEST:-}" ] || rm -f /ready
trap 'eval "${AT_STOP:-}"; exit 0' TERM
for step in "$@"; do
    case $step in
    check)
        schema=$(insist schema) || exit 1
        [ "$schema" -le "$version" ] || { echo "schema $schema is too new" && exit 1; }
        ;;
    upgrade) insist "schema=$version" || exit 1 ;;
    end) exit ;;
    crash) exit 1 ;;
    listen) case $tag in
        *-bad | *-stuck) ;;
        *) mkdir -p /www/cgi-bin && ln -sf /bin/till /www/cgi-bin && httpd -h /www ;;
        esac ;;
    write) while :; do
        row=$(cat /proc/sys/kernel/random/uuid)
        if [ -z "${QUEUE:-}" ] || (UPSTREAM=$QUEUE && request "$row" >/dev/null); then
            request "$row" >>/ledger/rows
        fi 2>/dev/null
        sleep 0.3
    done & ;;
    *) eval "$step" ;;
    esac
done
case $tag in
*-bad | *-brittle) pause 1 && echo "$image is broken" && exit 1 ;;
*-stuck)
    for _ in $(seq 40); do request "go-$version" >/dev/null 2>&1 && break || pause 0.5; done
    exit 1
    ;;
esac
: >/ready
pause 100000
