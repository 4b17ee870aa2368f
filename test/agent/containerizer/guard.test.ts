/** The guard of a bridge port, without an agent. test/network/guard has it on real machines. */
import { afterAll, afterEach, describe, expect, test, vi } from "vitest";
import {
  type CapabilityName,
  type Containerizer,
  type ContainerSpec,
  generatedId,
} from "../../../agent/containerizer/containerizer.ts";
import { Attachments } from "../../../agent/containerizer/network/attachments.ts";
import { defaultBridge } from "../../../agent/containerizer/network/default-bridge.ts";
import * as guard from "../../../agent/containerizer/network/guard.ts";
import { GUARDED_PEERS_MAX } from "../../../agent/containerizer/network/guard-filters.ts";
import { NetworkedContainerizer } from "../../../agent/containerizer/network/networked-containerizer.ts";
import * as networks from "../../../agent/containerizer/network/networks.ts";
import { networksCheck } from "../../../agent/machine-check/networks.ts";
import * as programs from "../../../agent/system/programs.ts";
import { err, ok } from "../../../worker/std/result.ts";
import { addressIn } from "../../../worker/std/subnets.ts";
import { requirement } from "../../support/require.ts";
import { endMasters } from "../host/agent-lab.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";
import { MACHINE_IP, openNetworkLab, PEER_IP } from "../host/network-lab.ts";

const cni = requirement("cni");
afterEach(() => void vi.restoreAllMocks());
afterEach(endMasters);
afterAll(() => cleanUp());

const MAC = "02:00:00:00:00:07";
const AS_DOCKER = {
  image: { name: "app", cached: true, overrides: { dockerDefaults: { droppedCapabilities: [] } } },
};
const RAW = { capabilities: { effective: ["NET_RAW"] } };

test.each<[string, object, CapabilityName[], boolean]>([
  ["a plain task", {}, ["CHOWN"], false],
  ["a task with the agent's NET_ADMIN", {}, ["NET_ADMIN"], true],
  ["a task that leaves it out", { capabilities: { bounding: ["KILL"] } }, ["NET_RAW"], false],
  ["a setuid program", { capabilities: { effective: [] } }, ["NET_RAW"], true],
  ["a tenant's task", { ...AS_DOCKER, confinement: {} }, ["NET_RAW"], false],
  ["a container with Docker's defaults", AS_DOCKER, [], true],
])("whether %s may forge packets", (_, spec, allowed, expected) => {
  expect(guard.mayForgePackets(spec, allowed)).toBe(expected);
});

describe("a launch on a bridge", () => {
  const bridgeSubnet = "198.18.200.0/24";
  const id = generatedId("c1");
  const result = {
    interfaces: [{ name: "br0" }, { name: "veth1" }, { mac: MAC, sandbox: "ns" }],
    ips: [{ address: "198.18.200.2/24", interface: 2 }],
  };

  /** The plugins and tc are mocks. */
  function containerizer({ calls = defaultBridge(bridgeSubnet).plugins, tcError = "" } = {}) {
    const directory = temporaryDirectory();
    const record = { id, members: [id], networks: [{ name: "mesos-bridge", calls, result }] };
    vi.spyOn(Attachments.prototype, "attach").mockResolvedValue(ok(record));
    vi.spyOn(Attachments.prototype, "folderOf").mockImplementation(() => directory);
    vi.spyOn(Attachments.prototype, "release").mockResolvedValue(ok(undefined));
    const tc = vi.spyOn(guard, "guardPort");
    tc.mockResolvedValue(tcError ? err(tcError) : ok(undefined));
    const [started, log]: [ContainerSpec[], string[]] = [[], []];
    const inner: Partial<Containerizer> = {
      launch: async (spec) => ok({ pid: started.push(spec) * -1 }),
      wait: () => new Promise(() => {}),
    };
    const networked = new NetworkedContainerizer(inner, {
      ...{ runtimeDirectory: directory, networks: { bridgeSubnet } },
      log: (line) => log.push(line),
    });
    const network = { id, networks: [{ name: "mesos-bridge" }] };
    const launch = (more: object) => networked.launch({ containerId: id, network, ...more });
    const guarded = () => started.map((it) => it.network?.prepared?.isGuarded);
    return { launch, guarded, tc, log };
  }

  test("guards a namespace once, for the first container that needs it", async () => {
    const { launch, guarded, tc } = containerizer();
    await launch({});
    expect(tc).not.toHaveBeenCalled();
    await launch({ containerId: generatedId("debug"), network: undefined, inside: id, ...RAW });
    expect(tc).toHaveBeenCalledOnce();
    await launch({ containerId: generatedId("c2"), ...AS_DOCKER });
    expect(tc.mock.calls).toMatchObject([[{ device: "veth1", mac: MAC, ip: "198.18.200.2" }]]);
    expect(guarded()).toEqual([undefined, undefined, true]);
  });

  test("without a guard, rejects a request for NET_RAW, and withholds the default", async () => {
    const { launch, guarded, log } = containerizer({ tcError: "no tc" });
    expect(await launch({ ...AS_DOCKER, ...RAW })).toMatchObject({
      error: { message: expect.stringMatching(/with NET_RAW or NET_ADMIN: no tc/) },
    });
    expect(guarded()).toEqual([]);
    expect(await launch(AS_DOCKER)).toMatchObject({ ok: true });
    expect(guarded()).toEqual([undefined]);
    expect(log).toEqual([expect.stringMatching(/c1 starts without NET_RAW.*no tc/)]);
  });

  test("leaves the operator's own network alone, even under the bridge's name", async () => {
    const { launch, guarded, tc } = containerizer({ calls: [{ type: "bridge" }] });
    await launch({ ...AS_DOCKER, ...RAW });
    expect([guarded(), tc.mock.calls]).toEqual([[undefined], []]);
  });

  test("does not block a private range that the machine uses for something else", () => {
    const attached = [{ name: "mesos-bridge", calls: defaultBridge(bridgeSubnet).plugins, result }];
    const blocked = (privateRange: string) =>
      guard.portsToGuard({ networks: attached }, { bridgeSubnet, privateRange })[0]?.members;
    expect([blocked("198.19.0.0/16"), blocked("198.18.0.0/15")]).toEqual([
      "198.19.0.0/17",
      undefined,
    ]);
  });
});

describe.skipIf(cni.missing)(cni.title("a guarded port"), () => {
  const OTHER = "10.78.0.9";

  /** The lab's peer is the container, and the machine also has another member's address. */
  async function guardedPeer(network: string) {
    const { sh, through } = await openNetworkLab();
    await sh(`ip -n peer link set eth0 address ${MAC}; ip address add ${OTHER}/24 dev eth0`);
    const capture = programs.captureProgram;
    vi.spyOn(programs, "captureProgram").mockImplementation((file, argv, options) =>
      capture("env", [...through, file, ...argv], options),
    );
    const port = { network, device: "eth0", mac: MAC, ip: PEER_IP, members: "10.78.0.0/16" };
    for (const _ of [1, 2]) expect(await guard.guardPort(port)).toEqual(ok(undefined));
    const inPeer = (script: string) => sh(`ip netns exec peer sh -c '${script}'`);
    const reaches = async (target: string): Promise<boolean> =>
      /1 packets received/.test(await inPeer(`busybox ping -c1 -W1 ${target} || :`));
    return { sh, inPeer, reaches };
  }

  test("follows its project, up to the largest list, and reports a longer one", async () => {
    const { sh, reaches } = await guardedPeer("rimrock-private");
    const others = Array.from({ length: GUARDED_PEERS_MAX - 1 }, (_, index) =>
      addressIn("10.78.128.0/17", index),
    );
    expect(await guard.admitPeers("eth0", [...others, OTHER])).toEqual(ok(undefined));
    expect(await reaches(OTHER)).toBe(true);
    expect(await guard.admitPeers("eth0", [PEER_IP, ...others, OTHER])).toMatchObject({
      error: expect.stringContaining("has 1001 tasks"),
    });
    expect([await reaches(OTHER), await reaches(MACHINE_IP)]).toEqual([false, true]);
    await sh("ip link del eth0");
    expect(await guard.admitPeers("eth0", [])).toMatchObject({
      error: expect.stringContaining("interface is gone"),
    });
  });

  test("on the default bridge reaches no member or loopback port, and has one address", async () => {
    const { sh, inPeer, reaches } = await guardedPeer("mesos-bridge");
    await sh("echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet");
    await inPeer(`ip address add 192.0.2.5/32 dev eth0; ip route add 127.0.0.9 via ${MACHINE_IP}
      echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet`);
    await sh("ip route add 192.0.2.5 dev eth0");
    expect(await reaches(MACHINE_IP)).toBe(true);
    const blocked = [OTHER, "127.0.0.9", `-I 192.0.2.5 ${MACHINE_IP}`];
    expect(await Promise.all(blocked.map(reaches))).toEqual([false, false, false]);
  });

  test("the check tries a guard, and warns that NET_ADMIN goes beyond it", async () => {
    const byName = new Map([["mesos-bridge", ok(defaultBridge("198.18.200.0/24"))]]);
    vi.spyOn(networks, "readNetworks").mockReturnValue({ byName, skipped: [] });
    const check = (...allowedCapabilities: CapabilityName[]) =>
      networksCheck.run({
        config: { containerizer: "cgroups", isolation: { allowedCapabilities } },
      });
    expect((await check("NET_RAW")).detail).not.toContain("NET_");
    expect(await check("NET_ADMIN")).toMatchObject({
      state: "LACKING",
      detail: expect.stringContaining("NET_ADMIN"),
    });
    const stderr = "Error: TC classifier not found.\nCommand failed -:2\n";
    vi.spyOn(programs, "captureProgram").mockResolvedValue({ code: 1, stdout: "", stderr });
    expect((await check()).detail).toMatch(/cannot have NET_RAW.*classifier not found.*cls_bpf/);
  });
});
