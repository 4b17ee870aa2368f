/** Which CNI networks an agent finds, and what it says about those that cannot work. */
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeEach, expect, test } from "vitest";
import {
  bridgeDevice,
  parseSubnet,
  rangeConflict,
  subnetConflict,
} from "../../../agent/containerizer/network/default-bridge.ts";
import { machineMtu } from "../../../agent/containerizer/network/mtu.ts";
import { findNetwork, readNetworks } from "../../../agent/containerizer/network/networks.ts";
import type { NetworkOptions } from "../../../agent/containerizer/network/options.ts";
import { readCommandLine } from "../../../agent/options/config.ts";
import { readJsonFile, readTextFile } from "../../../agent/options/text-files.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";

let options: NetworkOptions;
let programs: string;
beforeEach(() => {
  programs = temporaryDirectory();
  for (const name of ["bridge", "host-local", "portmap", "firewall", "iptables"]) {
    writeFileSync(join(programs, name), "", { mode: 0o755 });
  }
  options = {
    configDirectory: temporaryDirectory(),
    pluginDirectories: [programs],
    programPath: programs,
    bridgeSubnet: "198.18.200.0/24",
    readJson: readJsonFile,
  };
});
afterAll(() => cleanUp());

function save(file: string, content: object | string): void {
  const text = typeof content === "string" ? content : JSON.stringify(content, undefined, 2);
  writeFileSync(join(options.configDirectory, file), text);
}

const shortened = (text: string): string =>
  text.replaceAll(`${options.configDirectory}/`, "").replaceAll(programs, "PLUGINS");

/** The network, or why it is unusable. */
function network(name: string) {
  const found = readNetworks(options).byName.get(name);
  return found?.ok === false ? shortened(found.error) : found?.value;
}

const bridge = { type: "bridge", bridge: "br0", ipam: { type: "host-local" } };
const portmap = { type: "portmap", capabilities: { portMappings: true } };

test("bridge mode needs no file, and reading creates nothing", () => {
  const configDirectory = join(options.configDirectory, "missing");
  expect(readNetworks({ ...options, configDirectory }).skipped).toEqual([]);
  expect(network("mesos-bridge")).toMatchObject({
    plugins: [
      { bridge: "rr-c612c800-24", ipam: { ranges: [[{ subnet: "198.18.200.0/24" }]] } },
      portmap,
      { type: "firewall" },
    ],
  });
  expect(readdirSync(options.configDirectory)).toEqual([]);
});

test("a file replaces the built-in bridge, even if it is wrong", () => {
  save("a.conf", { name: "mesos-bridge", ...bridge });
  expect(network("mesos-bridge")).toEqual({
    name: "mesos-bridge",
    cniVersion: "0.3.1",
    plugins: [bridge],
  });
  save("a.conf", { name: "mesos-bridge", plugins: [] });
  expect(network("mesos-bridge")).toBe("a.conf: 'plugins' must be a list of at least one plugin");
});

test.each([
  ["with a byte-order mark", (text: string) => Buffer.from(`\ufeff${text}`)],
  ["in UTF-16", (text: string) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ["with Windows' line ends", (text: string) => Buffer.from(text.replaceAll("\n", "\r\n"))],
])("a list is read %s", (_form, encode) => {
  const list = { name: "blue", cniVersion: "1.0.0", plugins: [bridge, portmap] };
  writeFileSync(join(options.configDirectory, "a.conflist"), encode(JSON.stringify(list, null, 1)));
  expect(network("blue")).toEqual(list);
});

test("bad files and backups do not stop the other networks", () => {
  save("1.conf", '{\n"name": "red",\n}');
  save("2.conf", { type: "bridge" });
  save("3.cni", { name: "blue", ...bridge });
  save("3.cni.bak", { name: "blue", ...bridge });
  save(".3.cni.swp", "");
  mkdirSync(join(options.configDirectory, "calico-tls"));
  expect(network("blue")).toMatchObject({ plugins: [bridge] });
  expect(readNetworks(options).skipped.map(shortened)).toEqual([
    expect.stringContaining("Skipped 1.conf: invalid JSON on line 3"),
    "Skipped 2.conf: 'name' must consist of letters, digits, '_', '.' and '-'",
    "Skipped 3.cni.bak: its name does not end in .conf or .conflist",
  ]);
  expect(findNetwork(options, "red")).toEqual({
    ok: false,
    error: expect.stringMatching(
      /'red' is not defined .* has blue, mesos-bridge, rimrock-private\. Skipped .*1.conf/,
    ),
  });
});

test("a network that two files define is unusable", () => {
  for (const file of ["a.conf", "b.conf"]) save(file, { name: "blue", ...bridge });
  expect(network("blue")).toBe("both a.conf and b.conf define it");
});

test.each([
  [{ type: "../../bin/sh" }, "needs a 'type'"],
  [{ type: "bridge", ipam: { type: "/bin/sh" } }, "'ipam.type' must name a program"],
  [{ ...bridge, cniVersion: 1 }, "'cniVersion' must be a string"],
  [{ plugins: [null] }, "needs a 'type'"],
  [{ type: "mesos-cni-port-mapper" }, "in the 'delegate'"],
  [{ type: "mesos-cni-port-mapper", delegate: bridge, excludeDevices: ["a", "b"] }, "only one"],
])("%j is rejected", (content, error) => {
  save("a.conf", { name: "blue", ...content });
  expect(network("blue")).toContain(error);
});

test("Mesos' port mapper becomes its delegate, followed by portmap", () => {
  const mapper = { name: "blue", type: "mesos-cni-port-mapper", chain: "M", delegate: bridge };
  save("a.conf", { ...mapper, cniVersion: "0.2.0", excludeDevices: ["br0"] });
  expect(network("blue")).toEqual({
    name: "blue",
    cniVersion: "0.3.1",
    plugins: [bridge, portmap],
  });
  save("a.conf", { ...mapper, excludeDevices: ["br0", "eth1"] });
  expect(network("blue")).toMatchObject({
    plugins: [bridge, { conditionsV4: ["!", "-i", "eth1"] }],
  });
});

test("a missing plugin or program is named with its package", () => {
  save("a.conf", { name: "plain", ...bridge });
  save("b.conf", { name: "calico", type: "calico" });
  expect(network("calico")).toMatch(
    /^the CNI plugin calico is not in PLUGINS; install the missing/,
  );
  rmSync(join(programs, "iptables"));
  expect(network("plain")).toMatchObject({ plugins: [bridge] });
  expect(network("mesos-bridge")).toBe("the program iptables is missing; install iptables");
  for (const name of ["host-local", "portmap"]) rmSync(join(programs, name));
  expect(network("mesos-bridge")).toBe(
    "the CNI plugins host-local, portmap are not in PLUGINS; install containernetworking-plugins " +
      "and iptables, or set --network-cni-plugins-dir",
  );
});

test("the bridge must not overlap a network of the machine, except its own", () => {
  const address = { address: "", netmask: "", mac: "", internal: false, family: "IPv4" as const };
  const has = (device: string, cidr: string) => ({ [device]: [{ ...address, cidr }] });
  const subnet = "10.1.0.0/24";
  expect(subnetConflict(subnet, has("eth0", "10.0.0.5/8"))).toContain(
    "overlaps 10.0.0.5/8 of eth0",
  );
  expect(subnetConflict(subnet, has("eth0", "10.1.0.255/32"))).toContain("overlaps");
  expect(subnetConflict(subnet, has("eth0", "10.1.1.0/24"))).toBeUndefined();
  expect(subnetConflict(subnet, has(bridgeDevice(subnet), "10.1.0.1/24"))).toBeUndefined();
});

test.each(["10.0.0.0", "10.0.0.0/31", "10.0.0.0/7", "10.0.256.0/24", "10.0.0.1/24", "fd00::/64"])(
  "%s is not a subnet for the bridge",
  (text) => expect(parseSubnet(text).ok).toBe(false),
);

test("the agent takes Mesos' flags", () => {
  const args = ["--network_cni_config_dir=/c", "--network_cni_plugins_dir=/a:/b"];
  const env = { RIMROCK_MASTER: "http://m", RIMROCK_AGENT_NETWORK_BRIDGE_SUBNET: "192.168.8.0/22" };
  const networks = {
    configDirectory: "/c",
    pluginDirectories: ["/a", "/b"],
    bridgeSubnet: "192.168.8.0/22",
  };
  expect(readCommandLine({ args, env, readFile: readTextFile })).toMatchObject({
    value: { config: { networks } },
  });
});

test.each([
  [{ cniVersion: "0.3.1", cniVersions: ["0.4.0", "1.1.0", "1.0.0"] }, "1.0.0"],
  [{ cniVersion: "1.1.0", cniVersions: ["0.4.0"] }, "0.4.0"],
  [{ cniVersions: ["1.1.0"] }, "1.1.0"],
])("a file with %j runs at version %s", (versions, cniVersion) => {
  save("lan.conflist", { name: "lan", ...versions, plugins: [bridge] });
  expect(network("lan")).toMatchObject({ cniVersion });
});

test.each([
  [{ dev: "eth0" }, 9_000],
  [{ dev: "wg0" }, 1_420],
  [{ dev: "eth0", metrics: [{ mtu: 1_460 }] }, 1_460],
  [undefined, 9_000],
])("a machine with the default route %j has the MTU %s", async (route, mtu) => {
  const value = [
    { ifname: "eth0", mtu: 9_000, operstate: "UP" },
    { ifname: "wg0", mtu: 1_420 },
  ];
  const defaultRoute = async () => ({ ok: route !== undefined, value: route });
  expect(await machineMtu({ links: async () => ({ ok: true, value }), defaultRoute })).toBe(mtu);
});

test("the private range must not overlap the machine's routes, except its own and defaults", () => {
  const clash = (device: string, address: string, mask: string, more = {}) =>
    rangeConflict(
      { ...options, ...more },
      `Iface\n${device}\t${address}\t0\t3\t0\t0\t0\t${mask}\t0\n`,
    );
  expect(clash("tun0", "0005EF0A", "00FFFFFF")).toContain("the route to 10.239.5.0/24 on tun0");
  expect(clash("tun0", "0005EF0A", "00FFFFFF", { privateRange: "10.60.0.0/16" })).toBeUndefined();
  expect(clash("tun0", "00000000", "00000080")).toBeUndefined();
  expect(clash(bridgeDevice("10.238.1.0/24"), "0001EE0A", "00FFFFFF")).toBeUndefined();
  expect(clash("eth0", "00000000", "00000000", { bridgeSubnet: "10.238.0.0/20" })).toContain(
    "bridge",
  );
});
