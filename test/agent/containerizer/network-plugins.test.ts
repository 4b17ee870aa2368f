/** The parts of CNI networks that need no privileges. `networks.slow.test.ts` has the whole. */
import { afterAll, expect, test } from "vitest";
import { generatedId } from "../../../agent/containerizer/containerizer.ts";
import { removalOf } from "../../../agent/containerizer/network/firewall-rules.ts";
import {
  addressesIn,
  defaultGatewayIn,
  pluginInputs,
} from "../../../agent/containerizer/network/plugin-messages.ts";
import { withPrograms } from "../../../agent/containerizer/network/plugin-runner.ts";
import { cleanUp, temporaryDirectory } from "../host/agent-process.ts";

afterAll(() => cleanUp());

function run(script: string, timeoutMs = 60_000) {
  const place = { folder: temporaryDirectory(), timeoutMs };
  return withPrograms(place, (program) => program(["sh", "-c", script], { input: "given" }));
}

test("a plugin's failure has its own message, from its JSON or else from stderr", async () => {
  expect(await run("cat")).toEqual({ ok: true, value: "given" });
  expect(await run(`echo '{"msg":"full"}'; echo noise >&2; exit 1`)).toMatchObject({
    error: "sh failed: full",
  });
  expect(await run("echo panic >&2; exit 2")).toMatchObject({ error: "sh failed: panic" });
  expect(await run("exit 3")).toMatchObject({ error: "sh exited with status 3" });
});

test("a plugin that hangs is ended", async () => {
  expect(await run("sleep 1000", 100)).toMatchObject({ error: "sh did not finish within 0.1 s" });
});

test("a daemon that a plugin starts holds up neither its call nor the next one", async () => {
  const place = { folder: temporaryDirectory(), timeoutMs: 60_000 };
  const script = 'while [ -d "$0" ]; do sleep 0.1; done & echo started';
  for (const _ of [1, 2]) {
    const started = await withPrograms(place, (it) => it(["sh", "-c", script, place.folder]));
    expect(started).toEqual({ ok: true, value: "started\n" });
  }
});

test("only plugins with the capability get port mappings, and all keep their own arguments", () => {
  const portmap = { type: "portmap", capabilities: { portMappings: true } };
  const plugins = [{ type: "bridge", args: { own: 1 } }, portmap];
  const info = { name: "n", port_mappings: [{ host_port: 1, container_port: 2, protocol: "UDP" }] };
  const [first, second] = pluginInputs({ name: "n", cniVersion: "1.0.0", plugins }, info);
  expect(first).toEqual({
    ...{ type: "bridge", name: "n", cniVersion: "1.0.0" },
    args: { own: 1, cni: {}, "org.apache.mesos": { network_info: info } },
  });
  const portMappings = [{ hostPort: 1, containerPort: 2, protocol: "udp" }];
  expect(second?.runtimeConfig).toEqual({ portMappings });
});

test("a result's addresses are the container's own, IPv4 first, in every version", () => {
  const result = {
    interfaces: [{ name: "br0" }, { name: "eth0", sandbox: "/proc/1/ns/net" }],
    ips: [
      { address: "10.0.0.1/24", interface: 0 },
      { address: "FD00:0::2/64", gateway: "fd00::1", interface: 1 },
      { address: "10.0.0.2/24", gateway: "10.0.0.1", interface: 1 },
    ],
  };
  expect(addressesIn(result)).toEqual(["10.0.0.2", "fd00::2"]);
  expect(defaultGatewayIn(result)).toBeUndefined();
  expect(defaultGatewayIn({ ...result, routes: [{ dst: "0.0.0.0/0" }] })).toBe("10.0.0.1");
  const old = { ip4: { ip: "10.0.0.2/24", gateway: "10.0.0.1", routes: [{ dst: "0.0.0.0/0" }] } };
  expect([addressesIn(old), defaultGatewayIn(old)]).toEqual([["10.0.0.2"], "10.0.0.1"]);
  expect(addressesIn({ ips: [null, { address: 7 }, { address: "x" }] })).toEqual([]);
});

test("leftover rules are removed for one container, and not for one with a longer id", () => {
  const chain = `CNI-${"a".repeat(24)}`;
  const rule = (id: string) => `POSTROUTING -m comment --comment "name: \\"n\\" id: \\"${id}\\""`;
  const saved = `# made\n*filter\nCOMMIT\n*nat\n-A ${rule("c1")} -j ${chain}\n-A ${rule("c12")}\nCOMMIT\n`;
  expect(removalOf(saved, generatedId("c1"))).toBe(
    `*nat\n-D ${rule("c1")} -j ${chain}\n-F ${chain}\n-X ${chain}\nCOMMIT\n`,
  );
  expect(removalOf(saved, generatedId("c"))).toBe("");
});
