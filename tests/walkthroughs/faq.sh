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
push_version() {
    printf 'FROM busybox:1.36\nENV BUILT=%s\n' "$1" >~/stacks/shop/app/Dockerfile
    quiet_daemon
    push
    renew sync
}
push_version 1
shows BUILT=1 docker exec shop-app-1 env

configure '.defaults.build = false'
push_version 2
shows needs_build renew plan
step build/force-a-fresh-build.1
shows BUILT=2 docker exec shop-app-1 env
