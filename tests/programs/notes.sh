#!/bin/sh
# A web application that keeps notes: in PostgreSQL if PGHOST is set, else in SQLite below /data.
#
#   GET /version          the tag of its image, which is also the schema that it needs
#   GET /cgi-bin/notes    all notes; with ?WORD it adds one first
#
# It migrates an older schema before it listens, for at least as long as /gates/migration exists. It
# refuses a newer or half migrated schema, and exits when its database is away.
set -e
read -r image _ </VERSION || :
version=${image#*:}

sql() {
    if [ -n "${PGHOST:-}" ]; then
        psql -XqAt -U postgres -v ON_ERROR_STOP=1 -c "$1"
    else
        sqlite3 -bail -cmd '.timeout 60000' /data/notes.db "$1"
    fi
}

refuse() {
    echo "$1" >&2
    exit 1
}

# With PostgreSQL the server does the work, and this container only waits.
reindex() {
    count='with recursive n(i) as (select 1 union all select i + 1 from n where i < 200000)
        select count(*) from n'
    if [ -n "${PGHOST:-}" ]; then
        sql "do \$\$ begin while (pg_stat_file('/gates/migration', true)).size is not null loop
            update meta set steps = steps + ($count); perform pg_sleep(0.2); end loop; end \$\$"
    else
        while [ -e /gates/migration ]; do
            sql "update meta set steps = steps + ($count)"
            sleep 0.2
        done
    fi
}

# Not in one transaction: the notes are in their place again only at the end.
migrate() {
    echo "migrating to $version"
    sql 'update meta set dirty = 1; alter table notes rename to former; create table notes (word text)'
    reindex
    sql "insert into notes select word from former; drop table former;
        update meta set dirty = 0, version = $version"
}

if [ -n "${GATEWAY_INTERFACE:-}" ]; then
    [ -z "${QUERY_STRING:-}" ] || sql "insert into notes values ('$QUERY_STRING')"
    notes=$(sql 'select word from notes')
    printf 'Content-Type: text/plain\r\n\r\n%s\n' "$notes"
    exit
fi

trap 'exit 0' TERM
sql "create table if not exists notes (word text);
    create table if not exists meta as select $version as version, 0 as dirty, cast(0 as bigint) as steps"
meta=$(sql 'select version, dirty from meta')
[ "${meta#*|}" = 0 ] || refuse 'the database is half migrated'
[ "${meta%|*}" -le "$version" ] || refuse 'the database is of a newer version'
if [ "${meta%|*}" -lt "$version" ]; then
    migrate &
    wait $!
fi
mkdir -p /www/cgi-bin
ln -sf /bin/notes /www/cgi-bin/notes
echo "$version" >/www/version
httpd -p 8080 -h /www
echo "version $version listens"
if [ -n "${PGHOST:-}" ]; then sql 'select pg_sleep(100000)'; else sleep 100000; fi &
wait $!
