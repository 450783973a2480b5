set_page welcome
shop_runs
# Without its volume, this machine is also the new host.
step moving/to-another-host.1
docker volume rm shop_data
step moving/to-another-host.2
renew resume shop
renew start shop
eventually has_data shop

step moving/rename-a-volume.1
printed mount_moved
step moving/rename-a-volume.2
exits 1 grep 'left no output' "$SANDBOX/output"
shows shop_books docker inspect -f '{{.Mounts}}' shop-db-1
has_data shop
docker volume inspect shop_data >/dev/null

before=$(containers db)
step moving/to-another-folder.1
step moving/to-another-folder.2
same "$(containers db)" "$before"
shows welcome docker exec shop-web-1 cat /site/page
shows /srv/stacks/store/site docker inspect -f '{{.Mounts}}' shop-web-1
has_data shop
