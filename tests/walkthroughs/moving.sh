set_page welcome
shop_runs
# Without its volume, this machine is also the new host.
step cookbook/to-another-host.1
docker volume rm shop_data
step cookbook/to-another-host.2
renew resume shop
renew sync
eventually has_data shop

step cookbook/rename-a-volume.1
printed mount_moved
step cookbook/rename-a-volume.2
exits 1 grep 'left no output' "$SANDBOX/output"
shows shop_books docker inspect -f '{{.Mounts}}' shop-db-1
has_data shop
docker volume inspect shop_data >/dev/null

before=$(containers)
step cookbook/to-another-folder.1
shows project_mismatch exits 3 renew sync
same "$(containers)" "$before"
shows welcome docker exec shop-web-1 cat /site/page
step cookbook/to-another-folder.2
shows /srv/stacks/store/site docker inspect -f '{{.Mounts}}' shop-web-1
has_data shop
