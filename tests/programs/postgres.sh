#!/bin/sh
# Starts PostgreSQL on /data, and creates the database at the first start. It does not listen while
# /gates/database exists, as after a long recovery.
set -e
export PGDATA=/data/db TZ=UTC
if [ "$(id -u)" = 0 ]; then
    chown postgres /data
    exec su postgres -c "exec $0"
fi
trap 'exit 0' INT TERM
while [ -e /gates/database ]; do sleep 0.2; done
[ -e $PGDATA ] || initdb --no-sync --no-locale --auth=trust --wal-segsize=1 >/dev/null
echo 'host all all all trust' >$PGDATA/pg_hba.conf
exec postgres -h '*' -k '' -c fsync=off -c jit=off -c shared_buffers=8MB
