# A stack as doco-cd and Portainer leave it: created from their copy of the files, under their name.
set_page welcome
git clone -q /srv/forge/ops/stacks.git /srv/tool
docker compose --project-directory /srv/tool/shop -p shop-prod up -d
write_data shop-prod
before=$(containers)
deploy_key deploy

step migrating/from-doco-cd-or-portainer.1
printed adopted
step migrating/from-doco-cd-or-portainer.2
quiet_daemon
sed -i s/365d/366d/ ~/stacks/shop/compose.yaml
set_level debug
shows project_mismatch exits 3 renew sync
same "$(containers)" "$before"
step migrating/from-doco-cd-or-portainer.3
web_has LEVEL=debug shop-prod
has_data shop-prod
shows /srv/stacks/shop/site docker inspect -f '{{.Mounts}}' shop-prod-web-1
