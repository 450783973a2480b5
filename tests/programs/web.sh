#!/bin/sh
# A web application that ends its open requests on TERM. Every path on port 8080 gives the release.
#
#   RELEASE   what it answers
#   STATUS    the status of every answer
#   START     seconds until it listens
set -e

# nginx's master would hold the port open for a moment after the worker has stopped accepting, and
# connections of that moment would be reset. So the master goes first.
finish() {
    kill -KILL "$master"
    wait "$master" || :
    worker=$(busybox pidof nginx) || exit 0
    kill -QUIT "$worker"
    while kill -0 "$worker" 2>/dev/null; do sleep 0.1; done
    exit 0
}

trap 'exit 0' TERM
sleep "$START" &
wait $!
cat >/etc/nginx/conf.d/default.conf <<END
server { listen 8080; return $STATUS "release $RELEASE"; }
END
nginx -e stderr &
master=$!
trap finish TERM
wait "$master"
