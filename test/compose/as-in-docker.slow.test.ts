/** One probe image in many configurations, under Docker Compose and under Rimrock. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { stringify } from "yaml";
import { ROOT } from "../e2e/harness.ts";
import { TestBed } from "../network/bed.ts";
import { requirement } from "../support/require.ts";
import { startDocker } from "./laptop.ts";

const needs = (["test-bed", "cni", "compose", "oci-runtimes"] as const).map(requirement);
const title = needs.reduce((text, need) => need.title(text), "a Compose service");

/** Without `privileged`: Debian's Docker cannot grant it where root lacks a capability. */
const CONFIGURATIONS = {
  plain: {},
  init: { init: true },
  user: { user: "nobody" },
  numbers: { user: "1234:4321" },
  groups: { user: "nobody", group_add: ["video", "4000"] },
  "read-only": { read_only: true, tmpfs: ["/scratch"] },
  "cap-add": { cap_add: ["NET_ADMIN", "SYS_NICE"] },
  "cap-admin": { cap_add: ["SYS_ADMIN"] },
  "cap-user": { user: "nobody", cap_add: ["SYS_NICE"] },
  "cap-drop": { cap_drop: ["NET_RAW", "CHOWN"] },
  "cap-none": { cap_drop: ["ALL"], cap_add: ["SYS_CHROOT"] },
  "no-new-privileges": { user: "nobody", security_opt: ["no-new-privileges:true"] },
  unconfined: { security_opt: ["seccomp=unconfined"] },
  sysctls: { sysctls: { "net.core.somaxconn": 777, "kernel.msgmax": 4444 } },
  devices: { devices: ["/dev/fuse"] },
  limits: { mem_limit: "64m", shm_size: "8m", ulimits: { nofile: 999, memlock: 65536 } },
  tty: { tty: true },
  stdin: { stdin_open: true },
  host: { network_mode: "host", working_dir: "/tmp" },
};

/** What Rimrock has instead, if anything. docs/reference/containers.md gives the reasons. */
const DIFFERENCES = {
  "shared-memory": (service) => service.shm_size === undefined && /^\d{6,}$/,
  "oom-score": () => /^9\d\d$/,
  // crun drops the flags that mean nothing for /proc/sys.
  "mount /proc/sys": () => /^proc ro$/,
  // Docker masks it from version 28 on.
  "content /proc/interrupts": () => /^0$/,
};

const MAKE_IMAGE = `
mkdir -p /run/image && cd /run/image && mkdir -p bin etc mnt tmp data usr/local/bin && chmod 1777 tmp
cp /etc/passwd /etc/group etc
cp /usr/bin/id /usr/bin/ping usr/local/bin && chmod u+s usr/local/bin/id
ldd usr/local/bin/* | grep -o '[[:space:]]/[^ ]*' | sort -u | xargs cp -L --parents -t .
cp "$(which busybox)" bin && chroot . /bin/busybox --install -s /bin
tar -c . | docker import - probe-programs`;

const RUNTIME_OF = { node1: "crun", node2: "runc", node3: "none" };

function factsOf(output: string): Record<string, string> {
  return Object.fromEntries(
    [...output.matchAll(/^([^:\n]+): (.*?)\r?$/gm)].map((it) => it.slice(1)),
  );
}

describe.skipIf(needs.some(({ missing }) => missing))(title, () => {
  const bed = new TestBed({
    // Puts the image stores on a file system that overlayfs accepts.
    reboots: true,
    // Each service keeps the VOLUME of its image.
    resources: "cpus:4;mem:4096;disk:8192",
    agentFlags: ({ name }) => ["--docker-allow-privileged", `--oci-runtime=${RUNTIME_OF[name]}`],
  });
  const names = Object.keys(CONFIGURATIONS);
  const untilDone = (logs) => `for try in $(seq 100); do
    text=$(${logs}); case $text in *"probe: done"*) break; esac; sleep 0.2; done; echo "$text"`;
  const docker = new Map<string, Record<string, string>>();

  function writeProject(settings = {}): void {
    const services = Object.entries(CONFIGURATIONS).map(([name, service], at) => {
      return [name, { image: "probe", ...(at === 0 && { build: "." }), ...service }];
    });
    const project = { services: Object.fromEntries(services), "x-rimrock": settings };
    bed.control.write("/srv/rights/compose.yaml", stringify(project));
  }

  beforeAll(async () => {
    await bed.open();
    await startDocker(bed.control);
    await bed.sh(
      `iptables -P FORWARD ACCEPT; cp -r "${ROOT}/test/compose/rights" /srv; ${MAKE_IMAGE}`,
    );
    writeProject();
    await bed.sh("cd /srv/rights; docker-compose build >&2; docker-compose up -d >&2");
    for (const name of names)
      docker.set(name, factsOf(await bed.sh(untilDone(`docker logs rights-${name}-1`))));
    await bed.sh("cd /srv/rights; docker-compose down --volumes >&2");
  }, 600_000);
  afterAll(() => bed.close());

  describe.each(["node1", "node2"])("on %s", (node) => {
    beforeAll(async () => {
      writeProject({ constraints: [["hostname", "IS", node]] });
      await bed.sh("cd /srv/rights; rimrock apply -f compose.yaml --yes --timeout 5m 2>&1");
    }, 600_000);
    afterAll(() => bed.sh("rimrock service delete /rights --volumes --wait"), 600_000);

    test.each(names)(`with ${RUNTIME_OF[node]}, %s is as in Docker`, async (name) => {
      const ours = factsOf(await bed.sh(untilDone(`rimrock logs /rights/${name}`)));
      const theirs = docker.get(name);
      expect(Object.keys(theirs).length).toBeGreaterThan(60);
      const isKnown = (fact) => DIFFERENCES[fact]?.(CONFIGURATIONS[name]).test?.(ours[fact]);
      const differences = Object.entries(theirs)
        .filter(([fact]) => ours[fact] !== theirs[fact] && !isKnown(fact))
        .map(([fact]) => `${fact}: '${ours[fact]}', but in Docker '${theirs[fact]}'`);
      expect(differences).toEqual([]);
    });
  });
});
