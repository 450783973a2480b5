use_services() { configure ".services = $(jq .services)"; }
wiki_runs() { [ -n "$(docker ps -q --filter name=wiki-db)" ]; }

cd ~/stacks
mkdir apps
git mv shop apps
cp -r apps/shop apps/wiki
push
renew --config /etc/renew/renew.json init /srv/forge/ops/stacks.git --dir /srv/stacks
configure '.defaults.verify.soak = "0s"'
block stacks/stacks-and-folders.1 | use_services
renew sync
write_data wiki

step stacks/turn-a-stack-off.1
renew sync
exits 1 wiki_runs
git revert --no-commit HEAD
push
renew sync

step stacks/remove-a-stack.1
renew sync
exits 1 wiki_runs
git revert --no-commit HEAD
push
renew sync
has_data wiki

step stacks/rename-a-stack.1
shows 'notes' renew plan
renew sync
has_data wiki

# A major update of the shop, under the settings in its compose file, and each way back.
db_has() { shows "$1 " docker exec shop-db-1 cat /VERSION; }
write_data shop
publish 2.0
block updates/ask-before-an-update.1 >>apps/shop/compose.yaml
block snapshots/stop-the-stack-for-a-copy.1 | grep snapshot: >>apps/shop/compose.yaml
sed -i '/^  db:/,$s/busybox:1.36/busybox:2.0/' apps/shop/compose.yaml
push
renew sync shop
shows needs_approval renew status shop
step updates/ask-before-an-update.4
db_has 2.0
docker exec shop-db-1 sh -c 'echo migrated >/var/lib/db/book'
step snapshots/go-back-later.1
has_data shop
step snapshots/go-back-later.2
step snapshots/go-back-later.3
step snapshots/delete-old-data.2
shows migrated docker exec shop-db-1 cat /var/lib/db/book
sed -i 's/LEVEL: info/LEVEL: debug/' apps/shop/compose.yaml
push
step rollback/after-a-rollback.1
step rollback/go-back-by-hand.1
web_has LEVEL=info
step rollback/go-back-by-hand.3
web_has LEVEL=debug

mkdir -p "hosts/$(hostname)"
ln -s ../../apps/shop ../../apps/notes "hosts/$(hostname)"
push
block stacks/a-folder-for-each-host.1 | use_services
renew sync
shows notes renew status --check
has_data wiki
