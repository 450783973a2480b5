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
renew doctor >"$SANDBOX/output"
exits 1 grep /srv/tool "$SANDBOX/output"
docker rm -f shop-prod-web-1
eventually shows /srv/tool/shop/site docker inspect -f '{{.Mounts}}' shop-prod-web-1
quiet_daemon
before=$(containers)
sed -i s/365d/366d/ ~/stacks/shop/compose.yaml
set_level debug
shows project_mismatch exits 3 renew sync
same "$(containers)" "$before"
step migrating/from-doco-cd-or-portainer.3
web_has LEVEL=debug shop-prod
has_data shop-prod
shows /srv/stacks/shop/site docker inspect -f '{{.Mounts}}' shop-prod-web-1

# The example of what init writes.
mkdir -p ~/stacks/apps/doco-cd
git -C ~/stacks mv shop apps/shop
echo 'services: {app: {image: doco-cd}}' >~/stacks/apps/doco-cd/compose.yaml
printf '%s=ENC[AES256_GCM,data:eA==,type:str]\n' TOKEN sops_mac >~/stacks/apps/shop/.env.sops
systemctl stop renew
push
rm -r /srv/stacks /etc/renew/renew.json
git clone -q /srv/forge/ops/stacks.git /srv/stacks
docker rm -f $(docker ps -aq)
(cd /srv/stacks && renew --config /etc/renew/renew.json init)
same "$(cat /etc/renew/renew.json)" "$(block migrating/what-init-writes.1)"
