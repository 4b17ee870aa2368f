/** Gives the test bed's machine `control` what a user has: Docker, Compose and project folders. */
import { execFileSync } from "node:child_process";
import { copyFileSync } from "node:fs";
import { ROOT, says } from "../e2e/harness.ts";
import type { TestBed } from "../network/bed.ts";
import { type Machine, PATH } from "../workloads/machine.ts";

/** No registry is needed: the image has this host's Debian programs, and their libraries. */
const MAKE_IMAGE = `
mkdir -p /run/image && cd /run/image
mkdir -p etc tmp usr/bin usr/sbin usr/lib usr/lib64 usr/local/bin && chmod 1777 tmp
for folder in bin sbin lib lib64; do ln -s usr/$folder; done
python=$(readlink -f /usr/bin/python3) modules=/usr/lib/python3/dist-packages
tar -c --exclude bitcode --exclude 'llvmjit*' --exclude 'config-3*' --exclude django/contrib \\
  /usr/lib/postgresql /usr/share/postgresql /usr/share/zoneinfo /usr/sbin/nginx /usr/bin/redis-* \\
  /usr/bin/python3 $python /usr/lib/$(basename $python) /etc/passwd /etc/group \\
  $(for name in django asgiref sqlparse pytz psycopg2 redis async_timeout deprecated wrapt packaging \\
    gunicorn pkg_resources; do ls -d $modules/$name; done 2>/dev/null) 2>/dev/null | tar -x
ldd usr/*bin/* usr/lib/postgresql/*/bin/* $(find usr/lib/python3* -name '*.so') 2>/dev/null |
  grep -o '[[:space:]]/[^ ]*' | sort -u | xargs cp -L --parents -t .
cp "$(which busybox)" bin && chroot . /bin/busybox --install -s /bin
tar -c . | docker import - debian-programs
rm -r /run/image`;

/** The folders beside this file appear in /srv. */
export async function setUpLaptop({ control }: TestBed): Promise<void> {
  await startDocker(control);
  // This machine is also the network's switch.
  await control.sh(
    `iptables -P FORWARD ACCEPT; cp -r "${ROOT}"/test/compose/*/ /srv; ${MAKE_IMAGE}`,
  );
}

export function installCompose(machine: Machine): void {
  const compose = execFileSync("which", ["docker-compose"], { encoding: "utf8" }).trim();
  copyFileSync(compose, machine.pathOf("/usr/local/bin/docker-compose"));
}

/** Gives a machine Compose and a Docker daemon of its own. */
export async function startDocker(machine: Machine): Promise<void> {
  installCompose(machine);
  // Debian's client, which then builds with BuildKit as Compose does.
  machine.write("/usr/local/bin/docker", '#!/bin/sh\nexec /usr/bin/docker "$@"\n', 0o755);
  machine.write("/etc/docker/daemon.json", '{"features": {"buildkit": true}}');
  await says(machine.start(["dockerd", "--data-root=/run/data"], { PATH }), /API listen on/);
}

/** Changes one line of the shop's code. */
export function setVersion(bed: TestBed, version: number): Promise<string> {
  return bed.sh(`sed -i 's/^VERSION = .*/VERSION = ${version}/' /srv/shop/notes/views.py`);
}
