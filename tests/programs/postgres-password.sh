#!/bin/sh
# Starts PostgreSQL as its makers' image does: the first start takes POSTGRES_PASSWORD, which only clients
# over the network have to know.
set -e
export PGDATA=/var/lib/postgresql/data TZ=UTC
if [ "$(id -u)" = 0 ]; then
    mkdir -p /var/run/postgresql
    chown postgres $PGDATA /var/run/postgresql
    exec su postgres -c "exec $0"
fi
if [ ! -e $PGDATA/PG_VERSION ]; then
    echo "$POSTGRES_PASSWORD" >/var/run/postgresql/password
    initdb --no-sync --no-locale --wal-segsize=1 --pwfile=/var/run/postgresql/password >/dev/null
    printf 'local all all trust\nhost all all all scram-sha-256\n' >$PGDATA/pg_hba.conf
fi
exec postgres -h '*' -c fsync=off -c jit=off -c shared_buffers=8MB
