/**
 * `npm run installed -- network`: an installed agent in a real cluster, whose control plane and
 * other machines are the test bed's. Each rule starts where the one before it has ended.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { EndpointCopy } from "../../../agent/endpoints/copy.ts";
import type { ProbeState } from "../../../worker/protocol/link/peers.ts";
import { startDocker } from "../../compose/laptop.ts";
import { ROOT, until } from "../../e2e/harness.ts";
import { OUTSIDE, TestBed } from "../../network/bed.ts";
import { bridged, ROUTER_PORT, routerFlags } from "../../network/services.ts";
import { NetworkMachine, VM_ADDRESS } from "./network-machine.ts";
import { PATIENCE_MS } from "./shell-machine.ts";

export interface Site {
  readonly bed: TestBed;
  readonly vm: NetworkMachine;
}

const SUBNET = "10.77.0.0/24";
const BOTH_UP = { node1: "UP", vm: "UP" } as const;

export async function openSite(): Promise<Site> {
  // With `reboots`, the work directories are on a file system that can hold images.
  const bed = new TestBed({
    reboots: true,
    agentFlags: (it) => (it.name === "node1" ? routerFlags(it) : []),
  });
  await bed.open();
  const vm = new NetworkMachine(bed);
  await vm.create();
  await Promise.all([vm.boot(), startDocker(bed.control)]);
  // Docker has closed the switch.
  await bed.sh(`iptables -P FORWARD ACCEPT
    cp -r "${ROOT}/test/agent/installed/projects" /srv; cp /bin/busybox /srv/projects`);
  return { bed, vm };
}

export const networkRules: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  "an agent that loses power right after its installation joins again": async ({ bed, vm }) => {
    const token = (await bed.sh("rimrock token create --kind join")).trim();
    const options = `--router ${VM_ADDRESS}:${ROUTER_PORT} --resources 'cpus:4;mem:4096;disk:4096'`;
    await vm.sh(`curl -fsSL ${bed.master}/agent/install | sh -s -- --join ${token} ${options}`);
    await untilRegistered(vm);
    await vm.cutPower();
    await vm.boot();
    await untilRegistered(vm);
  },
  "ufw admits a new project after the advice of a check that ran before it": async (site) => {
    const { bed, vm } = site;
    await vm.sh("ufw default deny incoming; ufw default deny routed; ufw --force enable");
    await followAdvice(vm, "ufw");
    await vm.sh("ufw allow 8002/tcp");
    await bed.sh("rimrock apply -f /srv/projects/pair.yaml --timeout 10m");
    await bed.operator.services.deploy({
      id: "/bridged",
      cmd: "echo bridged >index.html; exec /usr/local/bin/busybox httpd -f",
      constraints: [["hostname", "IS", "vm"]],
      rimrock: { hosts: ["bridged.test"] },
      ...bridged(80),
    });
    await untilTrafficFlows(site);
    assert.match(await vm.sh("rimrock-agent check"), /^ok +firewall/m);
  },
  "the tunnel is the kernel's": async ({ vm }) => {
    assert.match(await vm.sh("ip -details link show rimrock-wg"), /^ +wireguard /m);
  },
  "traffic flows after ufw reload": (site) => survives(site, "ufw reload"),
  "a Compose project returns from a power cut under ufw, with the control plane": (site) =>
    returnsFromPowerCut(site, { port: 8003, hasControlPlane: true }),
  "traffic flows without a firewall": (site) => survives(site, "ufw disable"),
  "traffic flows once firewalld is on, and has got the check's advice": async (site) => {
    await site.vm.sh("systemctl disable ufw; systemctl enable --now firewalld");
    await followAdvice(site.vm, "firewalld");
    await survives(
      site,
      "for how in '' --permanent; do firewall-cmd $how --add-port 8002/tcp; done",
    );
  },
  "a Compose project returns from a power cut under firewalld, without the control plane": (site) =>
    returnsFromPowerCut(site, { port: 8004, hasControlPlane: false }),
  // By now, all containers have started under firewalld, which changes what the plugins do.
  "traffic flows after firewall-cmd --reload": (site) => survives(site, "firewall-cmd --reload"),
};

async function untilRegistered(vm: NetworkMachine): Promise<void> {
  const registered = "journalctl -b -u rimrock-agent | grep -q 'registered as'";
  await vm.sh(`timeout 500 sh -c "until ${registered}; do sleep 3; done"`);
}

async function followAdvice(vm: NetworkMachine, firewall: string): Promise<void> {
  const said = await vm.sh("rimrock-agent check");
  const [, commands] = new RegExp(`${firewall} has no rule.*?run: ([^\n]+)`, "s").exec(said) ?? [];
  assert.ok(commands, said);
  await vm.sh(commands.replaceAll("SUBNET", SUBNET));
  assert.match(await vm.sh("rimrock-agent check"), /^ok +firewall/m);
}

/** The containers work after the command, and have not restarted. */
async function survives(site: Site, command: string): Promise<void> {
  // A server forks for each request, and its children live for seconds.
  const servers =
    "for pid in $(pgrep -f 'http[d] -f'); do readlink /proc/$pid/ns/net || :; done | sort -u";
  const before = await site.vm.sh(servers);
  await site.vm.sh(command);
  await untilTrafficFlows(site);
  await untilLinks(site.bed, BOTH_UP);
  assert.equal(await site.vm.sh(servers), before);
}

/** `near` and `bridged` run on the virtual machine, and `far` on node1. Both have a router. */
function untilTrafficFlows({ bed }: Site): Promise<void> {
  const [vm, node1] = [VM_ADDRESS, bed.nodes[0].address];
  return untilResponses(bed, {
    // Routers, through the tunnel or to a host port.
    [`-H Host:near.test ${node1}:${ROUTER_PORT}/data/name`]: "near",
    [`-H Host:far.test ${vm}:${ROUTER_PORT}/data/name`]: "far",
    [`-H Host:bridged.test ${node1}:${ROUTER_PORT}`]: "bridged",
    // Published ports, on the service's own machine and on the other one.
    [`${vm}:8001/data/name`]: "near",
    [`${node1}:8001/data/name`]: "near",
    [`${vm}:8002/data/name`]: "far",
    // Stable addresses.
    [`${vm}:8001/cgi-bin/get?far/data/name`]: "far",
    [`${node1}:8002/cgi-bin/get?near/data/name`]: "near",
    // From a container to the world.
    [`${vm}:8001/cgi-bin/lookup?${OUTSIDE.name}`]: OUTSIDE.address,
    [`${vm}:8001/cgi-bin/get?${node1}:8002/data/name`]: "far",
  });
}

async function returnsFromPowerCut(
  site: Site,
  { port, hasControlPlane }: { readonly port: number; readonly hasControlPlane: boolean },
): Promise<void> {
  const { bed, vm } = site;
  const url = `${VM_ADDRESS}:${port}`;
  await untilLinks(bed, BOTH_UP);
  // The firewall's own files are not the subject.
  await vm.sh("sync");
  await bed.sh(`PORT=${port} rimrock apply -f /srv/projects/notes.yaml --timeout 10m`);
  await untilResponses(bed, { [`${url}/cgi-bin/write`]: "written" });
  await vm.cutPower();
  await untilLinks(bed, { node1: "DEAD" });
  if (!hasControlPlane) await bed.stopControlPlane();
  try {
    await vm.boot();
    await untilResponses(bed, {
      [`${url}/data/synced`]: "synced",
      [`${url}/data/name`]: `notes-${port}`,
      [`${url}/site/file`]: "page",
      [`${url}/conf/file`]: "setting",
    });
    assert.notEqual(await curl(bed, `${url}/data/unsynced`), "unsynced", "the cut lost nothing");
    await untilTrafficFlows(site);
  } finally {
    if (!hasControlPlane) await bed.startControlPlane();
  }
  await untilRegistered(vm);
  await untilTrafficFlows(site);
  await untilLinks(bed, BOTH_UP);
}

/** `expected`: by hostname, what a machine reports about its probes of the other one. */
async function untilLinks(bed: TestBed, expected: Record<string, ProbeState>): Promise<void> {
  const argv = bed.agentOf(bed.nodes[0]).child.spawnargs;
  const stored = `${argv[argv.indexOf("--work-dir") + 1]}/meta/endpoints.json`;
  const copy = new EndpointCopy(() => {});
  const isRight = (): boolean => {
    copy.restore(readFileSync(stored, "utf8"));
    const pair = copy.peers.filter(({ hostname }) => hostname in BOTH_UP);
    return Object.entries(expected).every(([name, state]) => {
      const own = pair.find(({ hostname }) => hostname === name);
      return own?.links?.[pair.find((it) => it !== own)?.subnet ?? ""] === state;
    });
  };
  await until(() => isRight() || sleep(500, false), {
    what: () => `${JSON.stringify(expected)} in ${JSON.stringify(copy.peers)}`,
    withinMs: PATIENCE_MS,
  });
}

/** `expected`: the responses by curl's arguments. All must be right in one round. */
async function untilResponses(bed: TestBed, expected: Record<string, string>): Promise<void> {
  const found: Record<string, string> = {};
  const isRight = async (): Promise<boolean> => {
    for (const request of Object.keys(expected)) found[request] = await curl(bed, request);
    return isDeepStrictEqual(found, expected) || sleep(3_000, false);
  };
  await until(isRight, { what: () => JSON.stringify(found, null, 2), withinMs: PATIENCE_MS });
}

async function curl(bed: TestBed, request: string): Promise<string> {
  return (await bed.sh(`set -f; curl -sS -m 10 ${request} 2>&1 || :`)).trim();
}
