# What tests/run and tests/lint share: requirements, steps and the final report.
# Source it in the root directory.

export PATH=$PATH:/usr/sbin:/sbin CARGO_TERM_COLOR=${CARGO_TERM_COLOR:-never}
script=tests/${0##*/}
scratch=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$scratch"' EXIT

die() { echo "$script: $*" >&2; exit 1; }

usage() { sed -n '2,/^set/{/^#/s/^# \{0,1\}//p}' "$script"; }

# The Debian packages that provide each requirement.
declare -A packages=(
    [cc]=build-essential [ip]=iproute2 [nft]=nftables [dnsmasq]=dnsmasq-base [epmd]=erlang-base
    [etcd]=etcd-server [etcdctl]=etcd-client [systemd-analyze]=systemd [libfaketime]=libfaketime
    [chromium]=chromium-headless-shell [prometheus]=prometheus [curl]=curl [tmux]=tmux
    [dpkg-shlibdeps]=dpkg-dev [dig]=bind9-dnsutils [haproxy]=haproxy [python3]=python3 [unbound]=unbound [umoci]=umoci
    [openssl]=openssl [nginx]=nginx-light [valgrind]=valgrind [serf]=serf [go]=golang-go [jq]=jq
    [gunicorn]=gunicorn [kill]=procps [dbus]=dbus [memberlist]=golang-github-hashicorp-memberlist-dev
    [aarch64-linux-gnu-gcc]=gcc-aarch64-linux-gnu [arm64-libc]=libc6-dev-arm64-cross [qemu-aarch64]=qemu-user
    [musl-gcc]=musl-tools [iptables]=iptables [bindfs]=bindfs [rclone]='rclone fuse3'
)

probe() {
    case $1 in
        # Root in a user namespace that maps only one user does not count.
        root) [ "$(id -u)" = 0 ] && setpriv --reuid=65534 true ;;
        namespaces) tests/isolated ip netns add probe ;;
        tun) tests/isolated ip tuntap add dev probe mode tap ;;
        # The tests boot it in a cgroup of their own.
        systemd) [ -x /lib/systemd/systemd ] && [ -x /bin/kill ] && unshare --mount --cgroup sh -ec \
            'mount -t cgroup2 none "$0"; rmdir "$(mktemp -d -p "$0")"' "$scratch" ;;
        dbus) [ -e /lib/systemd/system/dbus.service ] && command -v dbus-daemon ;;
        chromium) command -v chromium-headless-shell || command -v chromium ;;
        docker) tests/tools/docker-engine true ;;
        bindfs) command -v bindfs && [ -w /dev/fuse ] ;;
        rclone) command -v rclone && command -v fusermount3 && [ -w /dev/fuse ] ;;
        arm64-libc) [ -e /usr/aarch64-linux-gnu/include/stdio.h ] ;;
        std-*) [ -d "$(rustc --print target-libdir --target "${1#std-}")" ] || command -v rustup ;;
        npm) command -v npm && node -e 'process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)' ;;
        kill) [ -x /bin/kill ] ;;
        release) tests/released-binary --check ;;
        libfaketime) compgen -G '/usr/lib/*/faketime/libfaketime.so.1' ;;
        npm-packages) [ tests/browser/node_modules/.package-lock.json -nt tests/browser/package-lock.json ] ;;
        memberlist) [ -d /usr/share/gocode/src/github.com/hashicorp/memberlist ] ;;
        kube-apiserver) command -v kube-apiserver && command -v kubectl ;;
        prometheus) command -v prometheus && command -v promtool ;;
        git) git cat-file -e HEAD:./Cargo.toml ;;
        # Fails for a version older than .config/nextest.toml recommends.
        nextest) cargo nextest show-config version ;;
        fmt | clippy) cargo "$1" --version ;;
        *) command -v "$1" ;;
    esac </dev/null >/dev/null 2>&1
}

# Like probe, but remembers a success.
declare -A found=()
have() { [ -n "${found[$1]:-}" ] || { probe "$1" && found[$1]=1; }; }

# install_missing REQUIREMENT...: does nothing without root and apt-get. Ends the run without a compiler.
install_missing() {
    local requirement missing=()
    for requirement in cc "$@"; do
        have "$requirement" || missing+=(${packages[$requirement]})
    done
    if [ ${#missing[@]} != 0 ] && have root && have apt-get; then
        tests/tools/install-packages "${missing[@]}" || echo "$script: continuing without ${missing[*]}" >&2
    fi
    have cc || die "a C compiler named cc is required"
    have cargo || die "cargo is required: https://rustup.rs"
}

install_node() {
    local directory
    have npm || ! directory=$(tests/conda-tools node) || PATH=$directory:$PATH
}

install_javascript() {
    ! have npm-packages || return 0
    echo "Installing the npm packages of tests/browser/package-lock.json into tests/browser/node_modules."
    (cd tests/browser && npm ci --no-audit --no-fund --ignore-scripts)
}

# can_run NAME REQUIREMENT,...: fails, and records NAME as skipped, if a requirement is missing.
can_run() {
    local requirement needed
    for requirement in ${2//,/ }; do
        have "$requirement" && continue
        case $requirement in
            root | micromamba) needed=$requirement ;;
            namespaces) needed="iproute2 and permission to create namespaces" ;;
            systemd) needed="the packages systemd and procps, and permission to create a cgroup" ;;
            tun) needed="access to /dev/net/tun" ;;
            docker) needed="apt-get, micromamba, and 'tests/tools/docker-engine true' to succeed" ;;
            bindfs) needed="the package bindfs, and access to /dev/fuse" ;;
            rclone) needed="the packages rclone and fuse3, and access to /dev/fuse" ;;
            npm-packages) needed="'npm ci' to succeed in tests/browser" ;;
            std-*) needed="rustup, or the Rust target ${requirement#std-}" ;;
            npm) needed="micromamba, or Node.js 26 and npm on PATH" ;;
            git) needed="a Git clone" ;;
            release) needed="a Git clone with the commit of the previous release: git fetch --unshallow" ;;
            kube-apiserver) needed="micromamba, or kube-apiserver and kubectl on PATH" ;;
            kube-controller-manager | helm | vault) needed="micromamba, or $requirement on PATH" ;;
            systemd-resolved) needed="apt-get, or systemd-resolved on PATH" ;;
            fmt | clippy) needed="cargo $requirement" ;;
            *) needed="the package ${packages[$requirement]}" ;;
        esac
        [ "${CI:-}" != true ] || die "$1 needs $needed, and CI=true allows no skipped tests"
        echo "$1 (needs $needed)" >>"$scratch/skipped"
        return 1
    done
}

# step NAME COMMAND...: runs and times the command. A failure ends the run, unless `keeps_going` is set.
step() {
    local name=$1 began=$SECONDS log=$scratch/log
    shift
    echo "== $name"
    if ! "$@" 2>&1 | tee "$log"; then
        [ -n "${keeps_going:-}" ] || die "FAILED: $name, after $((SECONDS - began)) s"
        echo "$name" >>"$scratch/failed"
    fi
    echo "$name: $((SECONDS - began)) s" >>"$scratch/steps"
    sed -nE '/ 0 passed;/d; s/^ *(test result:|Summary)/  \1/p' "$log" >>"$scratch/steps"
}

# step_with REQUIREMENT,... NAME COMMAND...: a step that is skipped if a requirement is missing.
step_with() { ! can_run "$2" "$1" || step "${@:2}"; }

# finish MODE
finish() {
    local list outcome="all passed"
    for list in figures steps skipped failed; do
        [ ! -s "$scratch/$list" ] || { echo "== $list"; sed 's/^/  /' "$scratch/$list"; }
    done
    [ ! -s "$scratch/failed" ] || die "FAILED ($1), $SECONDS s"
    [ ! -s "$scratch/skipped" ] || outcome="passed, apart from what was skipped"
    echo "$script: $outcome ($1), $SECONDS s"
}
