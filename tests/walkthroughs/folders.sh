use_services() { configure ".services = $(jq .services)"; }
wiki_runs() { [ -n "$(docker ps -q --filter name=wiki-db)" ]; }

cd ~/stacks
mkdir apps
git mv shop apps
cp -r apps/shop apps/wiki
push
renew --config /etc/renew/renew.json init /srv/forge/ops/stacks.git --dir /srv/stacks
configure '.defaults.verify.soak = "0s"'
block cookbook/add-remove-or-rename-a-stack.1 | use_services
renew sync
write_data wiki

git rm -qr apps/wiki
push
renew sync
exits 1 wiki_runs
git revert --no-commit HEAD
push
renew sync
has_data wiki

git mv apps/wiki apps/notes
echo 'name: wiki' >>apps/notes/compose.yaml
push
shows 'notes' renew plan
renew sync
has_data wiki

mkdir -p "hosts/$(hostname)"
ln -s ../../apps/shop ../../apps/notes "hosts/$(hostname)"
push
block cookbook/a-folder-for-each-host.1 | use_services
renew sync
shows notes renew status --check
has_data wiki
