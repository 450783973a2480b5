#!/bin/sh
# A server that behaves as its environment says. GET /version gives the tag of its image.
#
#   NEEDS     a host without whose answer it exits, at the start and later
#   DATA      "kept": it has rows in /data; "migrated": it also converts those of an older version,
#             and refuses newer or half converted ones
#   START     seconds until it listens, or "gate": until /gates/migration is gone
#   CRASHES   how many of its starts end with an error instead of listening
#   SICK      if set, its health check never passes
set -e
read -r image _ </VERSION || :
version=${image#*:}
trap 'exit 0' TERM

refuse() {
    echo "$1" >&2
    exit 1
}

needs() {
    [ -z "$NEEDS" ] || wget -q -O /dev/null "http://$NEEDS:8080/version" || refuse "$NEEDS is away"
}

starting() {
    if [ "$START" = gate ]; then [ -e /gates/migration ]; else [ $(($(date +%s) - began)) -lt "$START" ]; fi
}

rm -f /healthy
needs
began=$(date +%s)
if [ -n "$DATA" ] && [ ! -e /data/schema ]; then
    seq 3 | sed "s/^/${image%:*}-/" >/data/rows
    echo "$version" >/data/schema
fi
if [ "$DATA" = migrated ]; then
    [ ! -e /data/former ] || refuse 'the data is half migrated'
    [ "$(cat /data/schema)" -le "$version" ] || refuse 'the data is of a newer version'
    if [ "$(cat /data/schema)" -lt "$version" ]; then
        mv /data/rows /data/former
        while starting; do
            dd if=/dev/urandom bs=64k count=16 2>/dev/null | gzip >/data/index
            sleep 0.2
        done
        echo "$version" >/data/schema
        mv /data/former /data/rows
    fi
fi
while starting; do sleep 0.5; done
echo >>/starts
[ "$(wc -l </starts)" -gt "$CRASHES" ] || refuse 'crashed'
mkdir -p /www
echo "$version" >/www/version
httpd -p 8080 -h /www
[ -n "$SICK" ] || : >/healthy
while :; do
    sleep 1 &
    wait $!
    needs
done
