# Prepares a booted machine, and defines the functions of the walkthroughs. Its engine pulls busybox
# from a mirror on loopback, and git.example.org is its own sshd, so the pages' commands run unchanged.
# tests/engine/install/walkthroughs.rs fills the folder $SANDBOX.
set -eEu
trap 'echo "FAILED: $BASH_COMMAND, in ${BASH_SOURCE[*]##*/} at $LINENO ${BASH_LINENO[*]}" >&3' ERR
exec 3>&2
umask 022

# block PAGE/HEADING.NUMBER: prints a code block of the docs.
block() { cat "$SANDBOX/blocks/$1"; }

# step PAGE/HEADING.NUMBER: runs a block in this shell. Every line must succeed, unless its comment
# names an exit code.
step() {
    block "$1" | sed -E 's/^(.*)# exits with ([0-9]+)$/exits \2 \1/' >/run/step
    quiet_daemon
    local began=${EPOCHREALTIME/./}
    echo "--- $1"
    source /run/step >"$SANDBOX/output" 2>&1
    spent_ms=$((${spent_ms:-0} + (${EPOCHREALTIME/./} - began) / 1000))
    cat "$SANDBOX/output"
    echo "--- the steps so far took $spent_ms ms"
}

# A sync skips a service that the daemon is working on. Lets such a run end, and keeps ticks out of the
# next step, so that its outcome does not depend on the time of day.
quiet_daemon() {
    systemctl is-active --quiet renew || return 0
    configure '.defaults.schedule = "0 0 29 2 *"'
    eventually daemon_is_idle
}

daemon_is_idle() { renew status --json | jq -e 'all(.daemon.services[]; .running == null)' >/dev/null; }

exits() {
    local code=0
    "${@:2}" || code=$?
    same "$code" "$1"
}

same() { [ "$1" = "$2" ] || { echo "expected '$2', found '$1'" >&3 && return 1; }; }
differs() { [ "$1" != "$2" ]; }
printed() { grep -qF -- "$1" "$SANDBOX/output" || { echo "not printed: $1" >&3 && return 1; }; }

# shows TEXT COMMAND...
shows() {
    "${@:2}" >"$SANDBOX/output" 2>&1
    cat "$SANDBOX/output"
    printed "$1"
}

eventually() {
    for _ in $(seq 600); do
        "$@" && return
        sleep 0.5
    done
    return 1
}

# Ids and start times, which differ after a recreate or a restart.
containers() { docker inspect -f '{{.Id}} {{.State.StartedAt}}' $(docker ps -q --filter "name=${1:-shop}") | sort; }
web_has() { docker exec "${2:-shop}-web-1" env | grep -qx "$1"; }

configure() {
    jq "$1" /etc/renew/renew.json >/etc/renew/edited
    mv /etc/renew/edited /etc/renew/renew.json
    ! systemctl is-active --quiet renew || systemctl reload renew
}

publish() {
    echo "$1 $EPOCHREALTIME" >/srv/image/VERSION
    local name=127.0.0.1:5000/library/busybox:$1
    tar -C /srv/image -c . | docker import - "$name"
    docker push -q "$name"
    docker rmi "$name"
}

# push [REPOSITORY]: commits and pushes the author's clone.
push() (
    cd ~/"${1:-stacks}"
    git add -A
    git commit -qm 'A change'
    git push -qu origin main
)

set_level() {
    sed -i "s/LEVEL: .*/LEVEL: $1/" ~/stacks/*/compose.yaml
    push
}

# Lets web mount a folder of the repository, or changes the file in it.
set_page() {
    mkdir -p ~/stacks/shop/site
    echo "$1" >~/stacks/shop/site/page
    sed -i '/site:ro/d; /httpd/a\    volumes: [./site:/site:ro]' ~/stacks/shop/compose.yaml
    push
}

# repository NAME FOLDER: a repository at the forge with the stack of the guides, and the author's clone.
repository() {
    git init -q --bare -b main "/srv/forge/ops/$1.git"
    git init -q -b main ~/"$1"
    git -C ~/"$1" remote add origin "/srv/forge/ops/$1.git"
    mkdir ~/"$1/$2"
    block moving/moving-data.1 >~/"$1/$2/compose.yaml"
    push "$1"
}

authorise() { cat "$1.pub" >>/srv/forge/keys; }

deploy_key() {
    ssh-keygen -q -t ed25519 -N '' -f "/etc/renew/$1.key"
    authorise "/etc/renew/$1.key"
}

# The host that the guides assume, with data in its volume.
shop_runs() {
    renew --config /etc/renew/renew.json init /srv/forge/ops/stacks.git --dir /srv/stacks
    configure '.services += [{name: "shop", compose_files: ["shop/compose.yaml"]}]'
    configure '.defaults.verify.soak = "0s"'
    renew sync
    systemctl enable --now renew
    write_data shop
}

write_data() { docker exec "$1-db-1" sh -c 'echo atlas >/var/lib/db/book'; }
has_data() { same "$(docker exec "$1-db-1" cat /var/lib/db/book)" atlas; }

install_renew() {
    rm -rf /etc/renew/* /etc/systemd/system/{,*/}renew.service* /usr/local/bin/renew
    "$SANDBOX/source/packaging/place" "$SANDBOX/renew" /usr/local
}

start_engine() {
    install -D "$SANDBOX/compose" /usr/local/lib/docker/cli-plugins/docker-compose
    # Bridges need the settings of the machine's own network namespace.
    mount --bind /proc/sys/net /proc/sys/net
    mount -o remount,bind,rw /proc/sys/net
    systemctl stop docker
    sed -i 's|--host [^ ]*|--registry-mirror http://127.0.0.1:5000|' /etc/systemd/system/docker.service
    systemctl daemon-reload
    systemctl start docker
}

start_registry() {
    systemd-run --quiet -E REGISTRY_HTTP_ADDR=127.0.0.1:5000 docker-registry serve "$SANDBOX/registry/config.yml"
    install -D "$(command -v busybox)" /srv/image/bin/busybox
    for applet in sh sleep httpd cat cp env tar; do ln -s busybox "/srv/image/bin/$applet"; done
    eventually curl -fs http://127.0.0.1:5000/v2/
    publish 1.36
}

start_forge() {
    mkdir -p /srv/forge /run/sshd
    echo '127.0.0.1 localhost web1 git.example.org' >/etc/hosts
    sed -i '/^git:/d' /etc/passwd
    echo 'git:*:0:0::/srv/forge:/bin/sh' >>/etc/passwd
    ssh-keygen -q -t ed25519 -N '' -f /run/host-key
    systemd-run --quiet --service-type=notify /usr/sbin/sshd -D -f /dev/null -h /run/host-key \
        -o AuthorizedKeysFile=/srv/forge/keys -o StrictModes=no
    git config --global user.name ops
    git config --global user.email ops@example.org
    repository stacks shop
}

hostname web1
mount -t tmpfs -o mode=700 tmpfs /root
mount -t tmpfs -o mode=755 tmpfs /srv
cd
for part in install_renew start_engine start_registry start_forge; do "$part" >/dev/null; done
