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
shows shop_books docker inspect -f '{{.Mounts}}' shop-db-1
has_data shop
docker volume inspect shop_data >/dev/null

before=$(containers)
step cookbook/to-another-folder.1
same "$(containers)" "$before"
set_level moved
shows project_mismatch exits 3 renew sync
renew accept shop
renew sync
web_has LEVEL=moved
has_data shop
