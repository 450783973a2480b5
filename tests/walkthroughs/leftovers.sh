# The table of docs/migrating.md, for an operator who commits nothing first: an untracked override
# file in one stack, a local edit in the next, a pending commit in the third.
cp -r ~/stacks/shop ~/stacks/edited
cp -r ~/stacks/shop ~/stacks/behind
push
git clone -q /srv/forge/ops/stacks.git /srv/stacks
cd /srv/stacks
echo 'services: {web: {environment: {SITE: north}}}' >shop/compose.override.yaml
sed -i 's/LEVEL: info/LEVEL: edited/' edited/compose.yaml
for stack in *; do (cd "$stack" && docker compose up -d); done
sed -i 's/LEVEL: info/LEVEL: pending/' ~/stacks/behind/compose.yaml
push
printf '[Timer]\nOnCalendar=yearly\n' >/etc/systemd/system/sync.timer
before=$(containers web)

step migrating/observe-first.1
printed compose.override.yaml
same "$(containers web)" "$before"
grep 'LEVEL: edited' /srv/stacks/edited/compose.yaml

step migrating/switch-over.1
shows needs_approval renew status behind
renew approve behind
renew sync
web_has LEVEL=pending behind
shows refs/renew/saved renew status
set_level later
shows made_otherwise exits 3 renew sync
web_has SITE=north
web_has LEVEL=edited edited
