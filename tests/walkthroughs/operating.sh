shop_runs
step troubleshooting/troubleshooting.1
step maintenance/run-compose-yourself.1
step maintenance/hotfix-on-the-host.1
renew sync
web_has LEVEL=debug
before=$(containers)
step maintenance/hotfix-on-the-host.2
same "$(containers)" "$before"

configure ".defaults.windows = [\"$(date -d '3 days' +%a) 02:00-03:00\"]"
set_level urgent
shows deferred renew plan
step maintenance/deploy-inside-a-closed-window.1
web_has LEVEL=urgent
configure 'del(.defaults.windows)'

step maintenance/drain-a-host.1
set_level drained
renew sync
same "$(docker ps -q)" ''
step maintenance/drain-a-host.2
eventually web_has LEVEL=drained
eventually has_data shop

before=$(containers)
rm -rf /var/lib/renew/*
step moving/restore-after-loss-of-state.1
step moving/restore-after-loss-of-state.2
same "$(containers)" "$before"

step secrets/secrets-with-sops-or-age.1
# The machine has no sops, and no file for it: the settings alone change nothing.
step secrets/env-files-of-sops.2
same "$(containers)" "$before"
step secrets/one-command-for-all-variables.1
web_has TOKEN=correct-horse

# A commit as Renovate makes it.
block updates/renovate.1 >~/stacks/renovate.json
digest=$(publish 1.37 | sed -n 's/^Untagged: .*@//p')
sed -i "s/busybox:1.36/busybox:1.37@$digest/" ~/stacks/shop/compose.yaml
push
quiet_daemon
renew sync
shows 1.37 docker exec shop-web-1 cat /VERSION

repository media films
deploy_key media
step stacks/several-repositories.1
docker rm -f films-web-1
eventually web_has LEVEL=info films
