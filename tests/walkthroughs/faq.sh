shop_runs
quiet_daemon
publish 1.36
renew sync
step faq/what-are-the-containers-with--kept--in-their-name.1
printed -kept-

before=$(containers)
step faq/can-i-still-run-docker-compose-up-by-hand.1
same "$(containers)" "$before"

step faq/how-do-i-force-a-recreate.1
differs "$(containers)" "$before"
before=$(containers)
quiet_daemon
renew sync
same "$(containers)" "$before"

mkdir ~/stacks/shop/app
sed -i '1a\  app: {build: app, command: httpd -f, init: true}' ~/stacks/shop/compose.yaml
for version in 1 2; do
    printf 'FROM busybox:1.36\nENV BUILT=%s\n' $version >~/stacks/shop/app/Dockerfile
    push
    quiet_daemon
    renew sync
    shows needs_build renew plan
    case $version in
        1) renew compose shop -- build; renew sync shop ;;
        2) step build/force-a-fresh-build.1 ;;
    esac
    shows BUILT=$version docker exec shop-app-1 env
done
