/**
 * A machine with a network and a /run of its own, in which agents may create bridges and rules. Its
 * FORWARD policy is DROP, as under Docker. A second namespace, `peer`, is another machine.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { newMaster } from "./agent-lab.ts";
import { type AgentProcess, startAgent, temporaryDirectory } from "./agent-process.ts";

export const MACHINE_IP = "10.78.0.1";
export const PEER_IP = "10.78.0.2";
const PATIENCE_MS = 60_000;

const BOOT = `mount -t tmpfs none /run; ip link set lo up; ip netns add peer
ip link add eth0 type veth peer name eth0 netns peer
ip address add ${MACHINE_IP}/24 dev eth0; ip link set eth0 up
ip -n peer address add ${PEER_IP}/24 dev eth0; ip -n peer link set eth0 up
iptables -P FORWARD DROP
exec "$@"`;

/** Arguments: a directory, then ports. Passes each port on to the socket of that name. */
const RELAY = `const net = require("net"), [folder, ...ports] = process.argv.slice(1);
process.stdin.on("end", () => process.exit()).resume();
Promise.all(ports.map((port) => new Promise((listens) => net.createServer((near) => {
  const far = net.connect(folder + "/" + port);
  near.on("error", () => far.destroy()).pipe(far).on("error", () => near.destroy()).pipe(near);
}).listen(port, "127.0.0.1", listens)))).then(() => console.log("ready"));`;

/**
 * A chained plugin that logs its calls in its directory. It waits while the file `hold-<command>`
 * exists, and fails while `fail-<command>` does.
 */
const SPY = `#!/bin/sh
cd "$(dirname "$0")"
input=$(cat)
echo "$input" >"$CNI_COMMAND.json"
echo "$CNI_COMMAND" >>calls
while [ -e "hold-$CNI_COMMAND" ]; do sleep 0.05; done
echo "$CNI_COMMAND done" >>calls
[ ! -e "fail-$CNI_COMMAND" ] || { echo '{"code":11,"msg":"no route","details":"to the moon"}'; exit 1; }
[ "$CNI_COMMAND" = DEL ] ||
  echo "$input" | "${process.execPath}" -p 'JSON.stringify(JSON.parse(fs.readFileSync(0)).prevResult)'
`;

/** `ports`: those of the test's own servers that the agent must reach. */
export async function openNetworkLab(ports: readonly number[] = []) {
  const master = await newMaster();
  const [folder, workDirectory] = [temporaryDirectory(), temporaryDirectory()];
  chmodSync(workDirectory, 0o755);
  const [plugins, configs] = [join(folder, "plugins"), join(folder, "networks")];
  for (const path of [plugins, configs]) mkdirSync(path);
  writeFileSync(join(plugins, "spy"), SPY, { mode: 0o755 });
  const relayed = [Number(new URL(master.url).port), ...ports];
  for (const port of relayed) {
    const server = createServer((near) => {
      const far = connect(port, "127.0.0.1").on("error", () => near.destroy());
      near.on("error", () => far.destroy());
      near.pipe(far).pipe(near);
    });
    await once(server.listen(join(folder, String(port))).unref(), "listening");
  }
  const relay = [process.execPath, "-e", RELAY, `${folder}/`, ...relayed.map(String)];
  const machine = spawn("unshare", ["--net", "--mount", "sh", "-ec", BOOT, "sh", ...relay], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  await once(machine.stdout, "data");
  const through = ["nsenter", `--target=${machine.pid}`, "--net", "--mount"];
  const sh = async (script: string): Promise<string> =>
    (await promisify(execFile)("env", [...through, "sh", "-c", script])).stdout.trim();
  const args = [
    ...["--master", master.url, "--work-dir", workDirectory, "--ip", MACHINE_IP],
    ...["--containerizers", "mesos", "--containerizer", "cgroups"],
    ...["--network-cni-config-dir", configs],
    ...["--network-cni-plugins-dir", `${plugins}:/usr/lib/cni`],
  ];
  const until = <T>(what: string, find: () => T | undefined | false): Promise<T> =>
    master.until(what, () => find() || undefined, PATIENCE_MS);
  return {
    ...{ master, workDirectory, plugins, configs, through, args, sh, until },
    async start(...more: readonly string[]): Promise<AgentProcess> {
      const before = master.registrations.length;
      const agent = await startAgent([...args, ...more], { through });
      await until("the agent registers", () => master.registrations[before]).catch((cause) => {
        throw new Error(`${cause}\n${agent.log()}`);
      });
      return agent;
    },
    /** The first status that matches. Throws if the task ends without one. */
    async status(id: string, state: mesos.TaskState, more = (_: mesos.TaskStatus) => true) {
      const found = await until(`${id} is ${state}`, () =>
        master.updates.find(
          ({ status }) =>
            status.task_id.value === id &&
            ((status.state === state && more(status)) ||
              /FAILED|KILLED|FINISHED/.test(status.state)),
        ),
      );
      if (found.status.state === state) return found.status;
      const sandboxes = `${workDirectory}/slaves/*/frameworks/*/executors`;
      const said = await sh(`find ${sandboxes} -name stderr -exec cat {} +`);
      throw new Error(`${id} is ${found.status.state}: ${found.status.message}\n${said}`);
    },
    /** Every rule, link, address, process and record that belongs to a container. */
    async leftovers(): Promise<readonly string[]> {
      const found = await sh(`iptables-save | grep -E 'id: |CNI-(DN-)?[0-9a-f]{21}|/32'
        ip -o link | grep -o 'veth[0-9a-f]*'
        find /run -name '10.*'
        pgrep -af '[r]imrock-network ${workDirectory}'; true`);
      const records = join(workDirectory, "meta/runtime/networks");
      const folders = existsSync(records) ? readdirSync(records) : [];
      return [...found.split("\n").filter(Boolean), ...folders];
    },
  };
}

export type NetworkLab = Awaited<ReturnType<typeof openNetworkLab>>;

/** A task's fields for these networks, with the ports that they may map. */
export function inNetworks(...network_infos: readonly mesos.NetworkInfo[]) {
  const ports = { range: [{ begin: 31_000n, end: 31_009n }] };
  return {
    container: { type: "MESOS", network_infos },
    resources: [{ name: "ports", type: "RANGES", ranges: ports }],
  } satisfies Partial<mesos.TaskInfo>;
}

export function addressesOf({ container_status }: mesos.TaskStatus): readonly string[] {
  const infos = container_status?.network_infos ?? [];
  return infos.flatMap(({ ip_addresses = [] }) =>
    ip_addresses.flatMap((it) => it.ip_address ?? []),
  );
}
