# A stack on a moving tag. The container of that name only stands in for Watchtower.
git clone -q /srv/forge/ops/stacks.git /srv/stacks
docker compose --project-directory /srv/stacks/shop up -d
docker run -d --init --restart always --name watchtower busybox:1.36 sleep 365d
before=$(containers)
step migrating/from-watchtower.1
step migrating/from-watchtower.2
same "$(containers)" "$before"

quiet_daemon
publish 1.36
renew sync
same "$(docker exec shop-web-1 cat /VERSION)" "$(cat /srv/image/VERSION)"
