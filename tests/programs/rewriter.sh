#!/bin/sh
# A program that rewrites /conf/app.yaml at each start, as AdGuard Home does. It migrates the file to its
# own schema, and refuses a newer one. /loaded has the settings with which it runs.
#
#   SCHEMA   the newest schema that it knows
#   FLAW     `crash` ends it after the migration, and `sick` fails its health check
#
# It also fails with the line `level bad`, and with a file /conf/extra, to which it writes first.
set -e
rm -f /loaded
test "$(busybox sed -n 's/^schema //p' /conf/app.yaml)" -le "$SCHEMA"
others=$(busybox grep -v -e '^schema' -e '^filled in' /conf/app.yaml)
printf 'schema %s\nfilled in\n%s\n' "$SCHEMA" "$others" >/conf/.new
busybox mv /conf/.new /conf/app.yaml
if [ -e /conf/extra ]; then
    echo 'filled in' >>/conf/extra
    exit 1
fi
if [ "$FLAW" = crash ] || busybox grep -q '^level bad' /conf/app.yaml; then
    exit 1
fi
cat /conf/app.yaml >/loaded
trap 'exit 0' TERM
sleep 9999 &
wait $!
