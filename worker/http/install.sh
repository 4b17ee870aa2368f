#!/bin/sh
# Installs the Rimrock agent, or upgrades it. Read it before you run it:
#   curl -fsSL <control plane>/agent/install | sh -s -- --dry-run
set -eu

control_plane=@CONTROL_PLANE@
digest=@DIGEST@
user_agent=@USER_AGENT@
service=rimrock-agent.service

usage() {
  cat <<END
Installs the Rimrock agent for the control plane $control_plane.

  curl -fsSL $control_plane/agent/install | sh -s -- [options]

  --join TOKEN           join token for this machine; create one with: rimrock token create --kind join
  --header @FILE         'Name: value' HTTP headers for an access proxy in front of the control plane
                         (or set RIMROCK_HEADERS)
  --name NAME            name of this machine in the cluster (default: its hostname)
  --resources TEXT       resources for tasks, like 'cpus:4;mem:8192' (default: detected)
  --attributes TEXT      labels for placement constraints, like 'rack:r1;zone:z1'
  --domain TEXT          region and zone, like 'eu/eu-1'
  --containerizer NAME   how tasks run: cgroups, or process for no isolation (default: cgroups)
  --work-dir DIR         directory for agent state and task files (default: /var/lib/rimrock-agent)
  --router IPV4:PORT     serve the services' hostnames over HTTP here, like 127.0.0.1:8080
  --router-trusted-proxy LIST, --router-trusted-header LIST
                         load balancers in front of the router, and further headers that they write
  --ca FILE              PEM certificates to trust in addition to the public CAs
  --node PATH            Node.js 20.19 or newer for the agent (default: the system's, or else
                         a private copy of @NODE_VERSION@, which is downloaded)
  --node-mirror URL      where to download that copy (default: https://nodejs.org/dist)
  --install-packages     install the distribution's packages that images, Compose projects, the
                         private network and backups need, without asking (default: ask on a terminal)
  --no-upgrades          disable 'rimrock agent upgrade' until you remove this setting from agent.json
  --keep-secrets         store services' secrets unencrypted on this disk, so that they start after
                         a reboot while the control plane is unreachable
  --root DIR             install under DIR without starting the agent (for packaging)
  --no-start             install the agent, but do not start it
  --force                install even if a preflight check reports FAILED
  --dry-run              show what would be done, without changing anything
  --uninstall            stop the agent and its tasks, and remove it; keep the work directory
  --help                 show this help

The current values of HTTPS_PROXY, HTTP_PROXY and NO_PROXY are saved for the agent.
Running the installer again keeps the options that you do not repeat. To remove an option,
delete it from /etc/rimrock/agent.json, and restart the agent.
END
}

say() { printf '%s\n' "rimrock: $*"; }
fail() {
  printf '%s\n' "rimrock: $*" >&2
  exit 1
}

# do_it WHAT COMMAND...: says WHAT; runs the command unless this is a dry run.
do_it() {
  what=$1
  shift
  if [ "$dry_run" = yes ]; then
    say "would $what"
  else
    say "$what"
    "$@"
  fi
}

# put FILE MODE: standard input becomes FILE, all at once, and survives a power cut.
put() {
  mkdir -p "$(dirname "$1")"
  (umask 077 && cat >"$1.new")
  chmod "$2" "$1.new"
  sync "$1.new"
  mv -f "$1.new" "$1"
  sync "$(dirname "$1")"
}

# Finding or downloading Node.js:
# 1. The checksums are part of the script, so a mirror cannot change what is installed.
# 2. The private copy is one file beside the agent's. That directory is protected from tasks only
#    while it has no subdirectory.
node_version=@NODE_VERSION@
node_mirror=https://nodejs.org/dist
private_node=/opt/rimrock/node
own_node='name a Node.js 20.19 or newer with --node "$(command -v node)", because sudo replaces your PATH'

is_suitable() {
  "$1" --version 2>/dev/null </dev/null | grep -Eq '^v(20\.(19|[2-9][0-9])|2[1-9]|[3-9][0-9])\.'
}

# Sets $node, which this script runs, and $installed_node, which the agent will run.
find_node() {
  if [ -n "$node" ]; then
    is_suitable "$node" || fail "--node $node is not Node.js 20.19 or newer; omit --node to download one"
    installed_node=$node
    return
  fi
  previous=$(sed -n "s/^exec '\(.*\)' .*/\1/p" "$root/usr/local/bin/rimrock-agent" 2>/dev/null || true)
  if [ "$previous" != "$private_node" ]; then
    # sudo replaces PATH, and on RHEL it omits /usr/local/bin.
    for node in "$previous" "$(command -v node || true)" /usr/local/bin/node /usr/bin/node; do
      installed_node=$node
      if is_suitable "$node"; then return; fi
    done
  fi
  node=$root$private_node installed_node=$private_node
  [ "$("$node" --version 2>/dev/null)" = "$node_version" ] || download_node
}

download_node() {
  case $(uname -m) in
    x86_64) build=node-$node_version-linux-x64 checksum=@NODE_SHA256_X64@ ;;
    aarch64) build=node-$node_version-linux-arm64 checksum=@NODE_SHA256_ARM64@ ;;
    *) fail "the installer cannot download Node.js for $(uname -m); $own_node" ;;
  esac
  url=$node_mirror/$node_version/$build.tar.gz
  archive=$work/node.tar.gz
  say "downloading Node.js $node_version for the agent"
  # The headers are for the control plane only. With --ca, curl may distrust the public CAs.
  (headers=/dev/null; fetch "$url" "$archive" || { [ -n "$ca" ] && ca= && fetch "$url" "$archive"; }) ||
    fail "could not download $url; name a mirror with --node-mirror URL, or $own_node"
  found=$(sha256sum <"$archive" | cut -d ' ' -f 1)
  [ "$found" = "$checksum" ] ||
    fail "$url has the SHA-256 checksum $found, but the official build has $checksum; nothing was installed"
  # A minimal RHEL has Python, but no tar.
  if command -v tar >/dev/null; then
    tar -xzof "$archive" -C "$work" "$build/bin/node"
  else
    python3 -m tarfile -e "$archive" "$work"
  fi || fail "could not unpack Node.js in $work; it needs tar, gzip and 300 MB"
  node=$work/node
  mv "$work/$build/bin/node" "$node"
  "$node" --version >/dev/null ||
    fail "Node.js $node_version needs glibc 2.28, libstdc++, and a TMPDIR that is not mounted noexec; or $own_node"
}

# Offering the distribution's packages:
# 1. Installing needs `--install-packages` or a "yes" on the terminal. `--root` installs none.
# 2. A package counts as present if its program is, so a copy from elsewhere is left alone.
# 3. The question has a time limit, because tools such as Ansible run scripts on a terminal too.

# Sets $program to the path of the program $1.
has_program() {
  for folder in /usr/local/sbin /usr/local/bin /usr/sbin /usr/bin /sbin /bin @PLUGIN_DIRECTORIES@; do
    program=$root$folder/$1
    [ ! -x "$program" ] || return 0
  done
  return 1
}

# With --root, the running kernel is not the one that the agent will have.
has_module() {
  [ -n "$root" ] || [ -d "/sys/module/$1" ] || { has_program modprobe && "$program" --dry-run "$1" 2>/dev/null; }
}

# crun works since 1.3.
has_runtime() {
  has_program runc || { has_program crun && ! "$program" --version 2>/dev/null | grep -Eq '^crun version (0\.|1\.[0-2]([^0-9]|$))'; }
}

# is_distribution PATTERN MANAGER NAMES NOTES: the last two are tables like "|KEY=VALUE|KEY=VALUE|".
is_distribution() {
  grep -Eqs "$1" "$root/etc/os-release" && manager=$2 names=$3 notes=$4
}

# look_up TABLE KEY DEFAULT: sets $value.
look_up() {
  case $1 in
    *"|$2="*) value=${1#*"|$2="} && value=${value%%|*} ;;
    *) value=$3 ;;
  esac
}

# need PACKAGE: by Debian's name.
need() {
  look_up "$notes" "$1" ""
  [ -z "$value" ] || say "$value"
  look_up "$names" "$1" "$1"
  case "$missing " in *" $value "*) ;; *) missing=$missing${value:+ $value} ;; esac
}

# Sets $missing, and $package_command if the distribution is supported.
find_packages() {
  missing= manager= names= notes= package_command=
  @DISTRIBUTION_CHECKS@ || true
  @PACKAGE_CHECKS@
  has_runtime || if has_program crun; then need runc; else need "crun or runc"; fi
  has_module wireguard || has_program wireguard-go || need wireguard-go
  case $manager in
    # wireguard-tools recommends another kernel.
    apt-get) package_command="apt-get update && apt-get install -y --no-install-recommends$missing" ;;
    dnf)
      # Cloud images lack the modules for iptables and for tc.
      { has_module xt_comment && has_module sch_ingress; } || need kernel-modules-extra
      # RHEL has restic only in EPEL, which must not keep the others from being installed.
      package_command="dnf install -y --setopt=strict=0$missing"
      ;;
  esac
}

# Standard input is this script, so the answer comes from the terminal.
user_agrees() {
  [ -t 2 ] && (: </dev/tty) 2>/dev/null || return 1
  printf '%s' "rimrock: run '$package_command' now? [y/N] " >&2
  answer=$(timeout --foreground 60 head -n 1 </dev/tty) || echo >&2
  case $answer in [Yy] | [Yy][Ee][Ss]) ;; *) return 1 ;; esac
}

offer_packages() {
  [ -n "$missing" ] || return 0
  say "images, Compose projects, the private network, backups and archives need these missing packages:$missing"
  if [ -z "$package_command" ]; then
    say "the installer can add packages only on Debian, Ubuntu, RHEL, Fedora and their derivatives; install the equivalents yourself"
  elif [ -n "$root" ]; then
    say "--root installs no packages; on that system, run: $package_command"
  elif [ "$dry_run" = yes ]; then
    [ "$packages" = yes ] && say "would run: $package_command" || say "would offer to run: $package_command"
  elif [ "$packages" = yes ] || user_agrees; then
    DEBIAN_FRONTEND=noninteractive sh -c "$package_command" </dev/null ||
      fail "'$package_command' failed, so the agent was not installed; fix that, or install the agent without the packages"
    find_packages
    [ -z "$missing" ] || say "these packages are still missing, so install them from another source:$missing"
    has_new_packages=yes
  else
    say "no packages were installed; run this again with --install-packages, or run as root: $package_command && systemctl restart $service"
  fi
}

# Prints standard input as UTF-8 with plain line ends, also if Windows has saved it.
plain_text() {
  "$node" -e '
    const bytes = require("node:fs").readFileSync(0);
    const isLittle = bytes[0] === 0xff || bytes[1] === 0, isBig = bytes[0] === 0xfe || bytes[0] === 0;
    const text = new TextDecoder(isLittle ? "utf-16le" : isBig ? "utf-16be" : "utf-8").decode(bytes);
    console.log(text.replace(/\r\n?/g, "\n"));
  '
}

# Collects the given headers in $headers, or else those of the last installation.
collect_headers() {
  printenv RIMROCK_HEADERS >"$work/lines" || true
  unset RIMROCK_HEADERS
  while IFS= read -r file; do plain_text <"$file"; done <"$work/header-files" >>"$work/lines"
  if [ -s "$work/header-files" ] || grep -q . "$work/lines"; then
    adds=yes
  elif [ -r "$root/etc/rimrock/headers" ]; then
    plain_text <"$root/etc/rimrock/headers" >"$work/lines"
  fi
  # Of two lines with one name the last counts, as in the agent.
  sed 's/^[[:space:]]*//; s/[[:space:]]*$//; /^#/d; /^$/d' "$work/lines" |
    awk -F: '{ last[tolower($1)] = $0 } END { for (name in last) print last[name] }' >"$headers"
  if LC_ALL=C grep -qv '^[!-9;-~][!-9;-~]*:.' "$headers"; then fail "every header line must have the form 'Name: value'"; fi
  if [ -s "$work/header-files" ] && [ ! -s "$headers" ]; then fail "the --header file contains no headers"; fi
}

with_curl() {
  [ -z "$ca" ] || set -- --cacert "$ca" "$@"
  [ ! -s "$headers" ] || set -- --max-redirs 0 -H "@$headers" "$@"
  curl -fsSL --retry 3 -A "$user_agent" "$@"
}

with_wget() {
  [ -z "$ca" ] || set -- --ca-certificate="$ca" "$@"
  sed 's/^/header = /' "$headers" >"$work/wgetrc"
  [ ! -s "$headers" ] || set -- --config="$work/wgetrc" --max-redirect=0 "$@"
  wget -q -U "$user_agent" "$@"
}

# fetch URL FILE
fetch() {
  if command -v curl >/dev/null; then
    with_curl -o "$2" "$1"
  elif command -v wget >/dev/null; then
    with_wget -O "$2" "$1"
  else
    fail "neither curl nor wget is installed; install one of them"
  fi
}

download() {
  url=$control_plane/agent/rimrock-agent.mjs
  policy="if an access proxy redirects to its login page, pass a valid service token with --header @FILE"
  fetch "$url" "$1" || fail "could not download $url; $policy; if Cloudflare responds with 403, turn off the zone's Bot Fight Mode and Browser Integrity Check"
  if head -c 64 "$1" | grep -q '^[[:space:]]*<'; then fail "$url returned a web page; $policy"; fi
  "$node" -e '
    const { createHash } = require("node:crypto");
    const bytes = require("node:fs").readFileSync(process.argv[1]);
    process.exit(createHash("sha256").update(bytes).digest("hex") === process.argv[2] ? 0 : 1);
  ' "$1" "$digest" ||
    fail "$url does not match the checksum in this script (a new version may have been deployed); download and run the script again"
}

# configuration CA HEADERS NAME VALUE...: prints this machine's configuration with the given options.
configuration() {
  ca_file=$1 header=
  [ ! -s "$headers" ] || header=@$2
  shift 2
  if [ -e "$config" ]; then plain_text <"$config"; else echo '{}'; fi | "$node" -e '
    const [ca, header, join, pinned, keeps, ...pairs] = process.argv.slice(1);
    const options = JSON.parse(require("node:fs").readFileSync(0, "utf8"));
    const set = (name, value) => {
      // The agent accepts both spellings.
      for (const old in options) if (old !== name && old.replaceAll("_", "-") === name) delete options[old];
      options[name] = value;
    };
    while (pairs.length > 0) set(pairs.shift(), pairs.shift());
    const others = { ca, header, join, "no-upgrades": pinned !== "", "keep-secrets": keeps !== "" };
    for (const name in others) if (others[name]) set(name, others[name]);
    console.log(JSON.stringify(options, null, 2));
  ' -- "$ca_file" "$header" "$join" "$pinned" "$keeps" "$@" 2>/dev/null || fail "$config is not valid JSON; fix or delete it"
}

proxies() {
  for name in HTTPS_PROXY HTTP_PROXY NO_PROXY ALL_PROXY https_proxy http_proxy no_proxy all_proxy; do
    value=$(printenv "$name" || true)
    [ -z "$value" ] || printf '%s="%s"\n' "$name" "$(printf '%s' "$value" | sed 's/[\\"]/\\&/g')"
  done
}

unit() {
  cat <<END
[Unit]
Description=Rimrock agent: runs tasks for $control_plane
# Keep restarting after failures: the cause may be temporary.
StartLimitIntervalSec=0
Documentation=$control_plane/help
Wants=network-online.target
After=network-online.target docker.service

[Service]
Type=exec
ExecStart=/usr/local/bin/rimrock-agent --config /etc/rimrock/agent.json --supervised
EnvironmentFile=-/etc/rimrock/agent.env
# The agent exits with status 0 only on request: systemctl stop, rimrock-agent --shutdown.
Restart=on-failure
RestartSec=2
# The cluster removed this agent permanently.
RestartPreventExitStatus=20
# An upgrade continues at the next start.
SuccessExitStatus=75
RestartForceExitStatus=75
# Tasks outlive the agent: a restart or an upgrade leaves them running.
KillMode=process
# Keeps the cgroup controllers enabled for tasks that are not in rimrock-tasks.scope.
Delegate=yes
OOMPolicy=continue
TasksMax=infinity
LimitNOFILE=65536

[Install]
WantedBy=multi-user.target
END
}

command_file() {
  cat <<END
#!/bin/sh
if [ "\$*" = check ] && [ -r /etc/rimrock/agent.json ]; then
  set -- check --config /etc/rimrock/agent.json
  # The file is for systemd, which expands nothing in it.
  eval "\$(sed -n 's/[\$\x60]/\\\\&/g; s/^[A-Za-z_]*=".*"\$/export &/p' /etc/rimrock/agent.env 2>/dev/null)"
fi
exec '$installed_node' /opt/rimrock/rimrock-agent.mjs "\$@"
END
}

has_systemd() { [ -z "$root" ] && [ -d /run/systemd/system ] && command -v systemctl >/dev/null; }

start_service() {
  systemctl daemon-reload
  systemctl enable --quiet "$service"
  sync /etc/systemd/system/multi-user.target.wants
  find_work_dir
  earlier=$(last_registration)
  systemctl restart "$service"
  sleep 2
  for _ in $(seq 30); do
    systemctl is-active --quiet "$service" || fail "the agent exited right after starting; see: journalctl -eu $service"
    [ "$(last_registration)" = "$earlier" ] || { say "the agent has joined the cluster" && return; }
    sleep 1
  done
  say "the agent has not joined within 30 s, and keeps trying"
}

# The line with which the agent last logged that it joined, also if the log has been rotated since.
last_registration() { grep -hs 'registered as ' "$work_dir/meta/log/log.1" "$work_dir/meta/log/log" | tail -n 1; }

apply() {
  [ "$node" != "$work/node" ] || do_it "install Node.js as $root$private_node" put "$root$private_node" 755 <"$node"
  do_it "install the agent as $root/opt/rimrock/rimrock-agent.mjs" put "$root/opt/rimrock/rimrock-agent.mjs" 644 <"$agent"
  command_file | do_it "install the command as $root/usr/local/bin/rimrock-agent" put "$root/usr/local/bin/rimrock-agent" 755
  [ -z "$ca" ] || do_it "copy $ca to $root/etc/rimrock/ca.pem" put "$root/etc/rimrock/ca.pem" 644 <"$ca"
  [ ! -s "$headers" ] || do_it "write the headers to $root/etc/rimrock/headers" put "$root/etc/rimrock/headers" 600 <"$headers"
  if [ -e "$config" ] && [ "$options_given" = no ] && [ "$adds" = no ]; then
    say "$config is unchanged"
  else
    do_it "write $config" put "$config" 600 <"$work/agent.json"
    if [ "$dry_run" = yes ]; then sed 's/"join": "[^"]*"/"join": "[secret]"/; s/^/    /' "$work/agent.json"; fi
  fi
  if [ -n "$(proxies)" ]; then
    proxies | do_it "write the proxy settings to $root/etc/rimrock/agent.env" put "$root/etc/rimrock/agent.env" 600
  fi
  unit | do_it "write $root/etc/systemd/system/$service" put "$root/etc/systemd/system/$service" 644
  if [ "$dry_run" = yes ]; then unit | sed 's/^/    /'; fi
  grep -Eq '"keep[-_]secrets": "?true' "$work/agent.json" ||
    say "after a reboot, services with secrets wait for the control plane; to store their secrets here, run this again with --keep-secrets"
  if [ "$start" = no ] || [ -n "$root" ]; then
    say "the agent was not started; to start it, run: systemctl enable --now $service"
  elif has_systemd; then
    do_it "start $service" start_service
    say "follow the agent's log with: journalctl -fu $service"
  else
    say "systemd is not available; start the agent with: rimrock-agent --config /etc/rimrock/agent.json"
  fi
}

# Waits until the tasks have ended and the master has heard of it, for two minutes at most.
end_tasks() { /usr/local/bin/rimrock-agent --shutdown --config /etc/rimrock/agent.json; }

# Sets $work_dir from the installed configuration. Node.js may be gone already.
find_work_dir() {
  work_dir=$(sed -n 's/.*"work[-_]dir"[[:space:]]*:[[:space:]]*"\([^"]*\)".*/\1/p' "$root/etc/rimrock/agent.json" 2>/dev/null) || true
  work_dir=$root${work_dir:-/var/lib/rimrock-agent}
}

uninstall() {
  find_work_dir
  volumes=$(du -sh "$work_dir"/volumes/roles/*/* 2>/dev/null) || true
  if [ -n "$volumes" ]; then
    say "these persistent volumes stay on this machine; unless 'rimrock agent retire' has moved them, they may be the only copy of their data:"
    printf '%s\n' "$volumes" | sed 's/^/    /'
  fi
  if has_systemd; then
    if systemctl is-active --quiet "$service"; then
      do_it "stop the tasks of $service, then the agent" end_tasks || true
    fi
    do_it "stop $service" systemctl disable --now --quiet "$service" || true
  fi
  for file in etc/systemd/system/$service usr/local/bin/rimrock-agent opt/rimrock/rimrock-agent.mjs opt/rimrock/node \
    etc/rimrock/agent.json etc/rimrock/agent.env etc/rimrock/ca.pem etc/rimrock/headers; do
    [ ! -e "$root/$file" ] || do_it "remove $root/$file" rm -f "$root/$file"
  done
  [ "$dry_run" = yes ] || rm -f "$root"/opt/rimrock/candidate-*
  for folder in opt/rimrock etc/rimrock etc/systemd/system/$service.d; do
    [ "$dry_run" = yes ] || rmdir "$root/$folder" 2>/dev/null || true
  done
  if has_systemd && [ "$dry_run" = no ]; then systemctl daemon-reload; fi
  if [ -n "$volumes" ]; then
    say "$work_dir was kept, with the volumes above; to use them again, install the agent again with the same --work-dir"
  else
    say "$work_dir was kept; delete it when you no longer need the task files in it"
  fi
  say "if this machine joined a cluster, the work directory contains its key; find it with 'rimrock token list' and revoke it"
}

check_machine() { "$node" "$agent" check --config "$work/check.json"; }

need_value() { [ "$2" -ge 2 ] || fail "$1 needs a value; see --help"; }

main() {
  dry_run=no start=yes force=no root= ca= node= remove=no options_given=no adds=no join= pinned= keeps= packages=no
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  agent=$work/rimrock-agent.mjs
  pairs=$work/pairs
  headers=$work/headers
  : >"$pairs"
  : >"$work/header-files"
  while [ $# -gt 0 ]; do
    case $1 in
      --name | --hostname | --resources | --attributes | --domain | --containerizer | --work-dir | --router | --router-trusted-proxy | --router-trusted-header)
        need_value "$1" $#
        case $2 in *"
"*) fail "$1 has a line break" ;; esac
        option=$(printf '%s' "$1" | sed 's/^--//; s/^name$/hostname/')
        case $option in router-trusted-*)
          ! grep -qx "$option" "$pairs" || fail "give $1 once, with commas between its values" ;;
        esac
        printf '%s\n%s\n' "$option" "$2" >>"$pairs"
        options_given=yes
        shift
        ;;
      --join)
        need_value "$1" $#
        [ -n "$2" ] || fail "--join is empty; create a token with: rimrock token create --kind join"
        join=$2 adds=yes
        shift
        ;;
      --header)
        need_value "$1" $#
        case $2 in @?*) ;; *) fail "--header takes @FILE, because other users can read a command line" ;; esac
        file=$(printf '%s' "$2" | sed 's/^@//')
        [ -r "$file" ] && [ ! -d "$file" ] || fail "--header $2 cannot be read"
        printf '%s\n' "$file" >>"$work/header-files"
        shift
        ;;
      --join=* | --header=*) fail "put a space, not '=', after --join and --header" ;;
      --ca) need_value "$1" $#; ca=$2; options_given=yes; shift ;;
      --root) need_value "$1" $#; root=$(printf '%s' "$2" | sed 's:/*$::'); shift ;;
      --node)
        need_value "$1" $#
        case $2 in *"'"* | [!/]* | "") fail "--node needs an absolute path without quotes" ;; esac
        node=$2
        shift
        ;;
      --node-mirror)
        need_value "$1" $#
        case $2 in http://?* | https://?* | file://?*) ;; *) fail "--node-mirror needs a URL like $node_mirror" ;; esac
        node_mirror=$(printf '%s' "$2" | sed 's:/*$::')
        shift
        ;;
      --no-upgrades) pinned=yes adds=yes ;;
      --keep-secrets) keeps=yes adds=yes ;;
      --install-packages) packages=yes ;;
      --no-start) start=no ;;
      --force) force=yes ;;
      --dry-run) dry_run=yes ;;
      --uninstall) remove=yes ;;
      --help) usage; exit 0 ;;
      *) fail "unknown option '$1'; see --help" ;;
    esac
    shift
  done
  [ "$(uname -s)" = Linux ] || fail "the agent runs on Linux only; this is $(uname -s)"
  if [ "$dry_run" = no ] && [ -z "$root" ] && [ "$(id -u)" != 0 ]; then
    fail "the installer must run as root; use 'sudo sh', or preview with --dry-run"
  fi
  if [ "$remove" = yes ]; then
    uninstall
    return
  fi
  if [ -n "$ca" ] && [ ! -r "$ca" ]; then fail "--ca $ca cannot be read"; fi
  find_node
  collect_headers
  download "$agent"
  config=$root/etc/rimrock/agent.json
  if [ ! -e "$config" ]; then
    set -- master "$control_plane" containerizer cgroups
  elif [ "$options_given" = yes ]; then
    set -- master "$control_plane"
  fi
  while IFS= read -r word; do set -- "$@" "$word"; done <"$pairs"
  ca_installed=
  [ -z "$ca" ] || ca_installed=/etc/rimrock/ca.pem
  configuration "$ca_installed" /etc/rimrock/headers "$@" >"$work/agent.json"
  configuration "$ca" "$headers" "$@" >"$work/check.json"
  say "checking this machine:"
  # The report waits for the packages, so that it does not warn about those that are installed next.
  if ! check_machine >"$work/report" 2>&1 && [ "$force" = no ]; then
    cat "$work/report"
    fail "nothing was installed; fix the FAILED checks, turn off the affected features (see --help), or use --force"
  fi
  find_packages
  has_new_packages=no
  offer_packages
  if [ "$has_new_packages" = yes ]; then check_machine || true; else cat "$work/report"; fi
  apply
}

main "$@"
