/** The agent repairs what it has set up. All damage is done on machines made of namespaces. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { says } from "../e2e/harness.ts";
import { runsAllCases } from "../support/repetitions.ts";
import { requirement } from "../support/require.ts";
import { type Machine, PATH } from "../workloads/machine.ts";
import { TestBed } from "./bed.ts";
import { bridged, deploy, on, ROUTER_PORT, routerFlags } from "./services.ts";

const needs =
  [requirement("nftables"), requirement("docker")].find((it) => it.missing) ??
  requirement("test-bed");

const WORK = "/var/lib/rimrock-agent";
const VARIABLES = `task=$(pgrep -of '^busybox httpd -f -p 80 ')
gateway=$(grep -so '"pid":[0-9]*' ${WORK}/meta/gateway/process.json | cut -d: -f2)
group=$(grep -om1 '/rimrock/[^/]*' /proc/$task/cgroup)
limit() { for name; do ls /sys/fs/cgroup$group/$name /sys/fs/cgroup/*$group/$name || :; done 2>/dev/null | head -1; }
`;
const RULES = "iptables-save | grep -e ^-A | sort";
const BRIDGE = "ip -4 route show dev rimrock0; ls /sys/class/net/rimrock0/brif";
const RESOLV = "nsenter -t $task -m grep -v Written /etc/resolv.conf";

/** What the agent sets up: a command that shows it, and the ways to damage it, one per round. */
const SETUP: Readonly<Record<string, readonly [show: string, ...damage: string[]]>> = {
  "firewall rules": [
    RULES,
    "nft flush ruleset",
    "for t in filter nat mangle raw; do iptables -t $t -F; iptables -t $t -X; done; iptables -P FORWARD DROP",
  ],
  "port mappings": [
    "iptables -t nat -S CNI-HOSTPORT-DNAT | sort",
    "",
    "",
    "iptables -t nat -F CNI-HOSTPORT-DNAT",
  ],
  masquerading: [
    "iptables -t nat -S | grep -E '^-A CNI-[0-9a-f]{24}' | sort -sk2,2",
    "",
    "",
    "iptables -t nat -D $(iptables -t nat -S | grep -Eom1 'CNI-[0-9a-f]{24}') 1",
  ],
  forwarding: [
    "iptables -S FORWARD | grep CNI; iptables -S CNI-FORWARD 1",
    "",
    "",
    "iptables -D CNI-FORWARD 1; iptables -D FORWARD 2",
  ],
  isolation: ["iptables -S CNI-ISOLATION-STAGE-2", "", "", "iptables -D CNI-ISOLATION-STAGE-2 1"],
  bridge: [
    BRIDGE,
    "ip link del rimrock0",
    "ip address flush dev rimrock0",
    "ip link set rimrock0 down",
  ],
  "bridge port": [
    "cat /sys/class/net/rimrock0/brif/*/hairpin_mode",
    "",
    "ip link set $(ls /sys/class/net/rimrock0/brif) nomaster",
  ],
  sysctls: [
    "sysctl net.ipv4.ip_forward net.ipv4.conf.rimrock0.route_localnet",
    "sysctl net.ipv4.ip_forward=0",
    "sysctl net.ipv4.conf.rimrock0.route_localnet=0",
  ],
  "DNS address": [
    "ip -o address show lo | grep 169.254",
    "ip address flush dev lo to 169.254.0.0/16",
  ],
  "resolv.conf": [
    RESOLV,
    `truncate -s0 ${WORK}/resolvers/*/resolv.conf`,
    "nsenter -t $task -m -p umount /etc/resolv.conf",
  ],
  "gateway process": [
    "kill -0 $gateway; nsenter -t $task -m -n getent hosts web",
    "",
    "",
    "kill -9 $gateway",
  ],
  "cgroup limits": [
    "cat $(limit pids.max) $(limit cpu.weight cpu.shares) $(limit memory.max memory.limit_in_bytes)",
    "echo max >$(limit pids.max)",
    "echo 999 >$(limit cpu.weight cpu.shares)",
    "echo 32M >$(limit memory.max memory.limit_in_bytes)",
  ],
  "the task itself": ["echo $task"],
};

const ISOLATED = {
  name: "isolated",
  cniVersion: "0.4.0",
  plugins: [
    {
      type: "bridge",
      bridge: "isolated0",
      isGateway: true,
      ipam: { type: "host-local", subnet: "10.99.0.0/24" },
    },
    { type: "firewall", ingressPolicy: "same-bridge" },
  ],
};
const MAKE_IMAGE = `mkdir -p /tmp/image/bin; cd /tmp/image; cp "$(command -v busybox)" bin/; ln bin/busybox bin/sh
tar -c . | curl -sSf --unix-socket /run/docker.sock -X POST -T - 'http://d/images/create?fromSrc=-&repo=box&tag=latest'`;
const WEB = { cmd: "echo hi >index.html; exec busybox httpd -f -p 80 -h .", cpus: 0.1, mem: 64 };

describe.skipIf(needs.missing)(needs.title("repairs"), () => {
  const bed = new TestBed({
    agentFlags: (it) => [...routerFlags(it), "--docker-socket", "/run/docker.sock"],
    async prepare(machine) {
      machine.write("/etc/rimrock/cni/isolated.conflist", JSON.stringify(ISOLATED));
      if (machine !== dockerNode) return;
      const argv = ["dockerd", "--data-root=/run/data", "--userland-proxy=false"];
      await says(machine.start(argv, { PATH }), /API listen on/);
      await machine.sh(MAKE_IMAGE);
    },
  });
  const [node, blockedNode, dockerNode] = bed.nodes;
  const soon = <T>(look: () => Promise<T>) => expect.poll(look, { interval: 500, timeout: 60_000 });
  const endpointsOf = async (id: string) =>
    (await bed.operator.services.endpoints()).find((it) => it.id === id)?.instances ?? [];

  beforeAll(async () => {
    await bed.open();
    const container = {
      ...bridged(80).container,
      type: "DOCKER",
      docker: { image: "box" },
    } as const;
    const networks = [{ mode: "container", name: "isolated" }] as const;
    // Alone, because the plugins of two new networks may both add the rules that they share.
    await deploy(bed, {
      id: "/isolated",
      ...WEB,
      cmd: "sleep 9999",
      container: { type: "MESOS" },
      networks,
      ...on(node),
    });
    await Promise.all([
      deploy(bed, {
        id: "/web",
        ...WEB,
        ...bridged(80),
        ...on(node),
        rimrock: { hosts: ["web.test"] },
      }),
      deploy(bed, { id: "/blocked", ...WEB, ...bridged(80), ...on(blockedNode) }),
      ...["/unforwarded", "/unmapped"].map((id) =>
        deploy(bed, { id, ...WEB, ...bridged(80), container, ...on(dockerNode) }),
      ),
    ]);
  }, 300_000);
  afterAll(() => bed.close(), 120_000);

  if (runsAllCases)
    test("an instance is not ready while its published address is unreachable, and `service show` says why", async () => {
      const without = (machine: Machine, text: string) =>
        machine.sh(`iptables-save | grep -vFe '${text}' | iptables-restore`);
      const ids = ["/blocked", "/unforwarded", "/unmapped"];
      const before = await Promise.all(ids.map(endpointsOf));
      // The agent judges a blocked port only once it has connected to it.
      await soon(() => blockedNode.sh("conntrack -L -p tcp --reply-port-src 80")).toMatch(
        /ASSURED/,
      );
      const saved = await dockerNode.sh("iptables -P FORWARD DROP; iptables-save");
      await blockedNode.sh("iptables -A OUTPUT -d 10.237.0.0/20 -p tcp --dport 80 -j DROP");
      await without(dockerNode, "-A DOCKER -d ");
      await without(dockerNode, `--dport ${before[2]?.[0]?.addresses[0]?.port} `);
      await soon(() => Promise.all(ids.map(endpointsOf))).toEqual([[], [], []]);
      const shown = await bed.sh(ids.map((id) => `rimrock service show ${id}`).join("\n"));
      expect(shown.replace(/\s+/g, " ")).toMatch(
        /is not serving: .*timed out.*other machines cannot connect.*unmapped.*restart Docker/,
      );
      await blockedNode.sh("iptables -F OUTPUT");
      await dockerNode.sh('echo "$saved" | iptables-restore', { saved });
      await soon(() => Promise.all(ids.map(endpointsOf))).toEqual(before);
    }, 300_000);

  test("everything is restored without the control plane, also damage from while the agent was down", async () => {
    const port = (await endpointsOf("/web"))[0]?.addresses[0]?.port;
    const shows = Object.entries(SETUP).map(([name, [show]]) => `echo '# ${name}'; ${show}`);
    const look = () => node.sh(VARIABLES + shows.join("\n"));
    const intact = await look();
    await bed.stopControlPlane();
    for (const round of [1, 2, 3]) {
      const damage = Object.values(SETUP).map((row) => row[round] ?? "");
      if (round === 1) {
        await bed.killAgent(node);
        await node.sh(damage[0] ?? "");
        await says(bed.startAgent(node), /recovered 2 tasks/);
      }
      await node.sh(VARIABLES + damage.join("\n"));
      await soon(look).toBe(intact);
      const urls = [port, ROUTER_PORT].map((each) => `http://${node.address}:${each}/`).join(" ");
      expect(await bed.sh(`curl -sSf -m 30 --noproxy '*' -H 'Host: web.test' ${urls}`)).toBe(
        "hi\nhi",
      );
    }
  }, 300_000);
});
