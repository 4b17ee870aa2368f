/**
 * The part of the install script that offers the distribution's packages.
 *
 * 1. Installing needs `--install-packages` or a "yes" on the terminal. `--root` installs none.
 * 2. A package counts as present if its program is, so a copy from elsewhere is left alone.
 * 3. The question has a time limit, because tools such as Ansible run scripts on a terminal too.
 */
import {
  DEFAULT_PLUGIN_DIRECTORIES,
  FEATURE_PACKAGES,
  RED_HAT_NAMES,
} from "../protocol/packages.ts";

const CHECKS = FEATURE_PACKAGES.map(
  ({ name, program }) => `need_program ${program} ${name} ${RED_HAT_NAMES[name] ?? name}`,
);

export const PACKAGE_FUNCTIONS = `# need_program PROGRAM DEBIAN_PACKAGE RED_HAT_PACKAGE
need_program() {
  for folder in /usr/local/sbin /usr/local/bin /usr/sbin /usr/bin /sbin /bin ${DEFAULT_PLUGIN_DIRECTORIES.join(" ")}; do
    [ ! -x "$root$folder/$1" ] || return 0
  done
  missing="$missing $2" missing_rpms="$missing_rpms $3"
}

# Sets $missing, and $package_command if the distribution is supported.
find_packages() {
  missing= missing_rpms= package_command=
  ${CHECKS.join("\n  ")}
  case $(grep -Es '^ID(_LIKE)?=' "$root/etc/os-release" || true) in
    # wireguard-tools recommends another kernel.
    *debian* | *ubuntu*) package_command="apt-get update && apt-get install -y --no-install-recommends$missing" ;;
    # RHEL has restic only in EPEL, which must not keep the others from being installed.
    *rhel* | *fedora*) package_command="dnf install -y --setopt=strict=0$missing_rpms" ;;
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
  say "Compose projects, the private network and volume backups need these missing packages:$missing"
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
    say "to check this machine with the new packages, run: rimrock-agent check"
  else
    say "no packages were installed; run this again with --install-packages, or run as root: $package_command && systemctl restart $service"
  fi
}`;
