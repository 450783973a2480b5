# A host with a timer and sync.sh, an untracked override file and .env, and a local edit.
git clone -q /srv/forge/ops/stacks.git /srv/stacks
cat >/usr/local/bin/sync.sh <<'EOF'
#!/bin/sh -e
cd /srv/stacks/shop
git pull --ff-only
docker compose up -d
EOF
chmod +x /usr/local/bin/sync.sh
cd /etc/systemd/system
printf '[Service]\nType=oneshot\nExecStart=/usr/local/bin/sync.sh\n' >sync.service
printf '[Timer]\nOnActiveSec=1\nOnUnitInactiveSec=5\nAccuracySec=1\n[Install]\nWantedBy=timers.target\n' >sync.timer
cd /srv/stacks/shop
echo 'services: {web: {environment: {SITE: north}}}' >compose.override.yaml
echo TOKEN=from-the-host >.env
sed -i 's/LEVEL: info/LEVEL: edited/' compose.yaml
systemctl enable --now sync.timer
systemctl start sync.service
write_data shop
before=$(containers)

step migrating/find-what-is-not-in-git.1
printed ' M shop/compose.yaml'
printed '?? shop/compose.override.yaml'
systemctl stop sync.timer
systemctl start sync.service
git add shop/*.yaml
git commit -qm 'Keep the local work'
git push -q
systemctl start sync.timer
git -C ~/stacks pull -q

step migrating/observe-first.1
printed sync.timer
same "$(jq -c .services /etc/renew/renew.json)" '[{"discover":"*"}]'
same "$(containers)" "$before"

# The old timer still deploys, and renew does not repeat its work.
publish 1.37
sed -i s/1.36/1.37/ ~/stacks/shop/compose.yaml
set_level timer
eventually web_has LEVEL=timer
systemctl start sync.service
renew sync
before=$(containers)
shows sync.timer renew doctor
step migrating/switch-over.1
exits 1 grep old_timer "$SANDBOX/output"
same "$(containers)" "$before"

set_level renew
renew sync
for variable in LEVEL=renew SITE=north TOKEN=from-the-host; do web_has $variable; done
before=$(containers)

quiet_daemon
block migrating/several-hosts-of-one-repository.1 >/etc/renew/renew.json
same "$(renew sync --json | jq -r '.services[].name')" shop

# A held change leaves the compose file behind its commit.
renew pause shop
set_level held
renew sync
differs "$(git -C /srv/stacks status --porcelain --untracked-files=no)" ''
same "$(containers)" "$before"
step migrating/going-back.1
eventually web_has LEVEL=held
set_level back
eventually web_has LEVEL=back
has_data shop
