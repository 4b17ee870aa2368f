/** Containers in CNI networks, on a real agent with the standard plugins. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, afterEach, describe, expect, test } from "vitest";
import { withConfinement } from "../../../worker/protocol/tasks/isolation.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { busyboxLayer } from "../containerizer/images/image-lab.ts";
import { endMasters } from "./agent-lab.ts";
import { type AgentProcess, cleanUp, startAgent } from "./agent-process.ts";
import { FRAMEWORK, taskOf } from "./fake-master.ts";
import {
  addressesOf,
  inNetworks,
  MACHINE_IP,
  type NetworkLab,
  openNetworkLab,
  PEER_IP,
} from "./network-lab.ts";

const cni = requirement("cni");
afterEach(endMasters);
afterAll(() => cleanUp());

const BRIDGE = { name: "mesos-bridge" };
const MAPPED = { ...BRIDGE, port_mappings: [{ host_port: 31_000, container_port: 80 }] };
const WEB = "echo hello >index.html; exec busybox httpd -f -p 80";
const get = (address: string): string => `timeout 20 busybox wget -qO- http://${address}/`;

function kill({ master }: NetworkLab, id: string, run_number = 1n): void {
  const kill_task = { framework_id: { value: "f1" }, task_id: { value: id }, run_number };
  master.send({ type: "KILL_TASK", kill_task });
}

async function crash(agent: AgentProcess): Promise<void> {
  agent.child.kill("SIGKILL");
  await agent.ended;
}

function sandboxOf({ workDirectory }: NetworkLab, id: string): string {
  return join(workDirectory, "slaves/test-S0/frameworks/f1/executors", id, "runs/latest");
}

function outputOf(lab: NetworkLab, id: string): string {
  return readFileSync(join(sandboxOf(lab, id), "stdout"), "utf8");
}

/** Whether a command succeeds in a container nested in `parent`. */
async function succeedsIn({ master }: NetworkLab, parent: unknown, value: string) {
  const container_id = { value: `n${crypto.randomUUID()}`, parent } as mesos.ContainerID;
  const launch_nested_container = { container_id, command: { value } };
  const launched = await master.call({ type: "LAUNCH_NESTED_CONTAINER", launch_nested_container });
  expect(launched).toMatchObject({ status: 200 });
  const wait = { type: "WAIT_NESTED_CONTAINER", wait_nested_container: { container_id } } as const;
  const { body } = await master.call(wait, { timeoutMs: 60_000 });
  return JSON.parse(body).wait_nested_container.exit_status === 0;
}

/** Defines the network `spied`, whose last plugin is the lab's spy. */
function spiedNetwork({ configs, plugins }: NetworkLab, settings: object = {}) {
  const routes = [{ dst: "0.0.0.0/0" }];
  const ipam = { type: "host-local", subnet: "10.79.0.0/24", routes, dataDir: "/run/pool" };
  const bridge = { type: "bridge", bridge: "spied0", isGateway: true, ipMasq: true, ipam };
  const portmap = { type: "portmap", capabilities: { portMappings: true } };
  const list = [{ ...bridge, ...settings }, portmap, { type: "firewall" }, { type: "spy" }];
  const file = join(configs, "spied.conflist");
  writeFileSync(file, JSON.stringify({ name: "spied", cniVersion: "1.0.0", plugins: list }));
  const at = (name: string): string => join(plugins, name);
  return {
    file,
    task: inNetworks({ ...MAPPED, name: "spied" }),
    set: (name: string) => writeFileSync(at(name), ""),
    unset: (name: string) => rmSync(at(name)),
    calls: () => (existsSync(at("calls")) ? readFileSync(at("calls"), "utf8").split("\n") : []),
    input: (command: string) => JSON.parse(readFileSync(at(`${command}.json`), "utf8")),
  };
}

describe.skipIf(cni.missing)(cni.title("a container in CNI networks"), { timeout: 240_000 }, () => {
  test("is reached through its mapped ports, is checked, and keeps its address across a SIGKILL", async () => {
    const lab = await openNetworkLab();
    const { master, sh } = lab;
    const agent = await lab.start();
    const udp = { host_port: 31_001, container_port: 7, protocol: "udp" };
    const info = { ...BRIDGE, port_mappings: [...MAPPED.port_mappings, udp] };
    const echo = `const s = dgram.createSocket("udp4").bind(7);
      s.on("message", (text, from) => s.send(text, from.port, from.address))`;
    const often = { delay_seconds: 0, interval_seconds: 1, timeout_seconds: 30 };
    master.run("web", `${process.execPath} -e '${echo}' & ${WEB}`, {
      ...inNetworks(info),
      health_check: { type: "HTTP", http: { port: 80 }, grace_period_seconds: 60, ...often },
      check: { type: "TCP", tcp: { port: 80 }, ...often },
    });
    const isUp = (it: mesos.TaskStatus) => !!it.healthy && !!it.check_status?.tcp?.succeeded;
    const running = await lab.status("web", "TASK_RUNNING", isUp);
    const network_infos = [
      { ...info, ip_addresses: [{ protocol: "IPv4", ip_address: "10.237.0.2" }] },
    ];
    expect(running.container_status?.network_infos).toEqual(network_infos);
    expect(await sh(get("127.0.0.1:31000"))).toBe("hello");
    expect(await sh(get(`${MACHINE_IP}:31000`))).toBe("hello");
    expect(await sh(`ip netns exec peer ${get(`${MACHINE_IP}:31000`)}`)).toBe("hello");
    const ask = `const s = dgram.createSocket("udp4");
      s.on("message", (text) => { console.log(String(text)); process.exit() });
      setInterval(() => s.send("echo", 31001, "${MACHINE_IP}"), 100)`;
    expect(await sh(`ip netns exec peer timeout 30 ${process.execPath} -e '${ask}'`)).toBe("echo");

    // The peer has no route to the bridge's subnet, so its replies need masquerading.
    await sh(`ip netns exec peer busybox httpd -p 80 -h ${sandboxOf(lab, "web")}`);
    const others = ["10.237.0.2", `${MACHINE_IP}:31000`, PEER_IP];
    master.run("client", others.map(get).join(" && "), inNetworks(BRIDGE));
    await lab.status("client", "TASK_FINISHED");
    expect(outputOf(lab, "client")).toBe("hello\nhello\nhello\n");

    // With two default routes, its queries may come from either address.
    spiedNetwork(lab);
    master.run("resolves", "getent hosts leader.mesos", inNetworks(BRIDGE, { name: "spied" }));
    await lab.status("resolves", "TASK_FINISHED");

    await crash(agent);
    await lab.start();
    const { body } = await master.call({ type: "GET_CONTAINERS" });
    const [shown] = JSON.parse(body).get_containers.containers;
    expect(shown.container_status.network_infos).toEqual(network_infos);
    const inside = `${get("localhost")} && ${get(`${MACHINE_IP}:31000`)}`;
    const own = '[ "$MESOS_CONTAINER_IP" = 10.237.0.2 ]';
    const id = running.container_status?.container_id;
    expect(await succeedsIn(lab, id, `${inside} && ${own}`)).toBe(true);
    expect(await lab.leftovers()).not.toEqual([]);
    kill(lab, "web");
    await lab.status("web", "TASK_KILLED");
    expect(await lab.leftovers()).toEqual([]);
  });

  test("does not keep a UDP client from the next task on its host port", async () => {
    const lab = await openNetworkLab();
    await lab.start();
    const echo = (port: number, answer: string): string =>
      `exec ${process.execPath} -e 'const s = dgram.createSocket("udp4").bind(${port});
        s.on("message", (_, from) => s.send("${answer}", from.port, from.address))'`;
    // Always from the same port, like a StatsD client.
    const ask = `const s = dgram.createSocket("udp4").bind(5000);
      s.on("message", (text) => { console.log(String(text)); process.exit() });
      setInterval(() => s.send("?", 31001, "${MACHINE_IP}"), 100)`;
    const answer = () => lab.sh(`ip netns exec peer timeout 30 ${process.execPath} -e '${ask}'`);
    const port_mappings = [{ host_port: 31_001, container_port: 7, protocol: "udp" }];
    lab.master.run("old", echo(7, "old"), inNetworks({ ...BRIDGE, port_mappings }));
    await lab.status("old", "TASK_RUNNING");
    expect(await answer()).toBe("old");
    kill(lab, "old");
    await lab.status("old", "TASK_KILLED");
    lab.master.run("new", echo(31_001, "new"));
    await lab.status("new", "TASK_RUNNING");
    expect(await answer()).toBe("new");
  });

  test("has an interface in each, with its requested address and the plugins' DNS settings", async () => {
    const lab = await openNetworkLab();
    const spied = spiedNetwork(lab);
    const ipam = { type: "host-local", subnet: "10.80.0.0/24", dataDir: "/run/pool" };
    const dns = { nameservers: ["10.80.0.53"], search: ["old.test"] };
    const old = { name: "old", cniVersion: "0.2.0", type: "ptp", ipam, dns };
    writeFileSync(join(lab.configs, "old.conf"), JSON.stringify(old));
    await lab.start();
    const labels = { labels: [{ key: "tier", value: "db" }] };
    const info = { name: "spied", labels, ip_addresses: [{ ip_address: "10.79.0.77" }] };
    const show = "hostname; cat /etc/hostname /etc/hosts /etc/resolv.conf; ls /sys/class/net";
    lab.master.run("t", `${show}; exec sleep 1000`, {
      container: { type: "MESOS", hostname: "db", network_infos: [info, { name: "old" }] },
    });
    expect(addressesOf(await lab.status("t", "TASK_RUNNING"))).toEqual(["10.79.0.77", "10.80.0.2"]);
    await lab.until("it has shown all", () => outputOf(lab, "t").includes("\nlo\n"));
    expect(outputOf(lab, "t").split("\n")).toEqual(
      expect.arrayContaining(["db", "127.0.0.1 localhost", "10.79.0.77 db", "eth0", "eth1"]),
    );
    expect(outputOf(lab, "t")).toMatch(/^db\ndb\n.*\nsearch old.test\nnameserver 10.80.0.53\n/s);
    expect(spied.input("ADD")).toMatchObject({
      args: { "org.apache.mesos": { network_info: info } },
      prevResult: { ips: [{ address: "10.79.0.77/24" }] },
    });
    rmSync(spied.file);
    kill(lab, "t");
    await lab.status("t", "TASK_KILLED");
    expect(spied.input("DEL")).toEqual(spied.input("ADD"));
    expect(await lab.leftovers()).toEqual([]);
  });

  test("shares them with its pod, even with a task that starts after the others have ended", async () => {
    const registry = await startImageRegistry();
    const config = { Env: ["PATH=/bin"], User: "app" };
    registry.push("public/app:1", { layers: [busyboxLayer()], config });
    const lab = await openNetworkLab([Number(registry.host.split(":")[1])]);
    await lab.start();
    const image = { type: "DOCKER", docker: { name: `${registry.host}/public/app:1` } } as const;
    const executor = {
      type: "DEFAULT",
      executor_id: { value: "e" },
      ...inNetworks(MAPPED),
    } as const;
    const launch = (...tasks: mesos.TaskInfo[]) =>
      lab.master.send({
        type: "RUN_TASK_GROUP",
        run_task_group: { framework: { ...FRAMEWORK, user: "" }, executor, task_group: { tasks } },
      });
    const serve =
      "cd /tmp; grep $MESOS_CONTAINER_IP /etc/hosts >index.html; busybox httpd -f -p 80";
    const container = { type: "MESOS", mesos: { image } } as const;
    launch(taskOf("first", "true"), { ...taskOf("web", serve), container });
    const first = await lab.status("first", "TASK_RUNNING");
    const web = await lab.status("web", "TASK_RUNNING");
    expect([addressesOf(first), addressesOf(web)]).toEqual([["10.237.0.2"], ["10.237.0.2"]]);
    launch(taskOf("late", `until ${get("localhost")}; do sleep 0.05; done`));
    await lab.status("late", "TASK_FINISHED");
    const { container_id: id } = web.container_status ?? {};
    expect(await lab.sh(get("127.0.0.1:31000"))).toBe(`10.237.0.2 ${id?.parent?.value}`);
    lab.master.run("rival", WEB, inNetworks(MAPPED));
    expect((await lab.status("rival", "TASK_FAILED")).message).toContain("the host port 31000;");
    expect(await succeedsIn(lab, id, "busybox wget -qO- localhost")).toBe(true);
    expect(await succeedsIn(lab, id?.parent, get("localhost"))).toBe(true);
    kill(lab, "web");
    await lab.status("web", "TASK_KILLED");
    expect(await lab.leftovers()).toEqual([]);
    await registry.close();
  });

  test("gives up the port of a pod's finished task, and keeps the others", async () => {
    const lab = await openNetworkLab();
    await lab.start();
    const port_mappings = [31_000, 31_010].map((host_port) => ({ host_port, container_port: 80 }));
    const { container, resources } = inNetworks({ ...BRIDGE, port_mappings });
    const ranges = { range: [{ begin: 31_010n, end: 31_010n }] };
    const tasks = [
      { ...taskOf("short", "true"), resources },
      { ...taskOf("long", WEB), resources: [{ name: "ports", type: "RANGES", ranges }] },
    ];
    const executor = { type: "DEFAULT", executor_id: { value: "e" }, container };
    const framework = { ...FRAMEWORK, user: "" };
    lab.master.send({
      type: "RUN_TASK_GROUP",
      run_task_group: { framework, executor, task_group: { tasks } },
    });
    await lab.status("short", "TASK_FINISHED");
    const served = (port) =>
      lab.sh(`until ${get(`${MACHINE_IP}:${port}`)} 2>/dev/null; do sleep 0.05; done`);
    for (const [id, port, more] of [
      ["host", 31_000, { resources }],
      ["bridge", 80, inNetworks(MAPPED)],
    ]) {
      lab.master.run(id, `echo ${id} >index.html; exec busybox httpd -f -p ${port}`, more);
      await lab.status(id, "TASK_RUNNING");
      expect([await served(31_000), await served(31_010)]).toEqual([id, "hello"]);
      kill(lab, id, id === "host" ? 2n : 4n);
      await lab.status(id, "TASK_KILLED");
    }
    kill(lab, "long");
    await lab.status("long", "TASK_KILLED");
    expect(await lab.leftovers()).toEqual([]);
  });

  test("has the machine's MTU, and a check says if it listens on its host port", async () => {
    const lab = await openNetworkLab();
    await lab.sh(`ip link set "$(ip -o address show to ${MACHINE_IP} | cut -d' ' -f2)" mtu 1400`);
    await lab.start();
    const timing = { delay_seconds: 0, interval_seconds: 0.1, grace_period_seconds: 0 };
    const health_check = { type: "TCP", tcp: { port: 80 }, consecutive_failures: 3, ...timing };
    const command = "ip link show eth0; exec busybox httpd -f -p 31000";
    lab.master.run("web", command, { ...inNetworks(MAPPED), health_check });
    await lab.status("web", "TASK_KILLED");
    expect(lab.master.updates.map(({ status }) => status.message).join()).toContain(
      "listens on 31000, which is its host port; make it listen on the container port 80",
    );
    expect(outputOf(lab, "web")).toContain("mtu 1400");
  });

  test("may listen on port 80 as a tenant, in a user namespace", async () => {
    const lab = await openNetworkLab();
    // As with systemd-resolved. A tenant gets an emptied /run, which must not hide its own file.
    await lab.sh(`set -e; cd /run; mkdir -p upper work systemd/resolve
      mount -t overlay -o lowerdir=/etc,upperdir=upper,workdir=work none /etc
      echo nameserver 127.0.0.53 >systemd/resolve/stub.conf
      ln -sf /run/systemd/resolve/stub.conf /etc/resolv.conf`);
    const { task: spied } = spiedNetwork(lab, { dns: { nameservers: ["10.79.0.53"] } });
    const isolation = "filesystem/linux,namespaces/pid,namespaces/ipc,namespaces/user";
    await lab.start(
      ...["--isolation", `${isolation},linux/capabilities,linux/nnp,network/cni`],
      ...["--user-namespace-ids", "100000:65536"],
    );
    const command = { value: `[ $(id -u) != 0 ] && ${get("$(hostname)")}` };
    const task = {
      ...taskOf("t", `cat /etc/resolv.conf; ${WEB}`),
      ...spied,
      health_check: { type: "COMMAND", command, delay_seconds: 0, interval_seconds: 0.2 },
    } as const;
    const run_task = { framework: FRAMEWORK, task: withConfinement(task, { hostPaths: [] }) };
    lab.master.send({ type: "RUN_TASK", run_task });
    await lab.status("t", "TASK_RUNNING", ({ healthy }) => healthy === true);
    expect(await lab.sh(get("127.0.0.1:31000"))).toBe("hello");
    expect(outputOf(lab, "t")).toMatch(/^nameserver 10.79.0.53\n/);
  });

  test("gives a custom executor's tasks its address, and is released when the agent's parent ends", async () => {
    const lab = await openNetworkLab();
    const spied = spiedNetwork(lab);
    const agent = await lab.start("--listen", "0.0.0.0", "--die-with-parent");
    const program = join(import.meta.dirname, "../../support/executor.mjs");
    const value = `data:;base64,${readFileSync(program, "base64")}`;
    const uris = [{ value, output_file: "executor.mjs" }];
    const command = { value: `exec ${process.execPath} executor.mjs`, uris };
    const executor = { executor_id: { value: "e" }, command, ...spied.task };
    lab.master.run("t", "", { command: undefined, executor });
    expect(addressesOf(await lab.status("t", "TASK_RUNNING"))).toEqual(["10.79.0.2"]);
    spied.set("hold-DEL");
    agent.child.stdin?.end();
    // Longer than the agent waits for its tasks.
    await Promise.race([agent.ended, sleep(1_500)]);
    spied.unset("hold-DEL");
    await agent.ended;
    expect(await lab.leftovers()).toEqual([]);
  });

  test("fails with the reason, and leaves nothing", async () => {
    const lab = await openNetworkLab();
    const spied = spiedNetwork(lab);
    const agent = await lab.start();
    const failure = async (id: string, more: Partial<mesos.TaskInfo>) => {
      lab.master.run(id, "true", more);
      return (await lab.status(id, "TASK_FAILED")).message;
    };
    expect(await failure("unknown", inNetworks({ name: "lan" }))).toContain("'lan' is not defined");
    expect(await failure("twice", inNetworks(BRIDGE, BRIDGE))).toContain("'mesos-bridge' twice");
    expect(await failure("foreign", { ...inNetworks(MAPPED), resources: [] })).toContain(
      "the host port 31000 is not among the task's `ports`",
    );
    const outside = { ...BRIDGE, ip_addresses: [{ ip_address: "10.1.1.1" }] };
    expect(await failure("outside", inNetworks(outside))).toMatch(/bridge failed: .*10\.1\.1\.1/);
    for (const name of ["fail-ADD", "fail-DEL"]) spied.set(name);
    expect(await failure("broken", spied.task)).toContain(
      "Cannot join the network 'spied': the CNI plugin spy failed: no route; to the moon",
    );
    await expect.poll(lab.leftovers, { timeout: 60_000 }).toEqual([]);
    await expect.poll(agent.log).toContain("as ADD and DEL both failed");
  });

  test("is launched again after a SIGKILL during ADD, once the dead agent's plugin has ended", async () => {
    const lab = await openNetworkLab();
    const spied = spiedNetwork(lab);
    spied.set("hold-ADD");
    const agent = await lab.start();
    lab.master.run("t", WEB, spied.task);
    await lab.until("ADD runs", () => spied.calls().includes("ADD"));
    await crash(agent);
    const starting = lab.start();
    await expect
      .poll(() => lab.sh("pgrep -c -f '^flock 3$'; true"), { timeout: 60_000 })
      .not.toBe("0");
    spied.unset("hold-ADD");
    await starting;
    expect(addressesOf(await lab.status("t", "TASK_RUNNING"))).toEqual(["10.79.0.3"]);
    expect(spied.calls().join()).toBe("ADD,ADD done,DEL,DEL done,ADD,ADD done,");
    const stopping = await startAgent(["--shutdown", "--work-dir", lab.workDirectory], lab);
    expect(await stopping.ended).toEqual([0, null]);
    expect(await lab.leftovers()).toEqual([]);
  });

  test("does not start if it is killed during ADD, and DEL is tried until it succeeds", async () => {
    const lab = await openNetworkLab();
    const spied = spiedNetwork(lab);
    for (const name of ["hold-ADD", "fail-DEL"]) spied.set(name);
    const agent = await lab.start();
    lab.master.run("t", "echo ran", spied.task);
    await lab.until("ADD runs", () => spied.calls().includes("ADD"));
    kill(lab, "t");
    await lab.master.call({ type: "GET_HEALTH" });
    spied.unset("hold-ADD");
    await lab.status("t", "TASK_KILLED");
    expect(lab.master.statesOf("t")).toEqual(["TASK_KILLED"]);
    await lab.until("DEL has failed often", () => agent.log().includes("trying again in 2 s"));
    await crash(agent);
    await lab.start();
    expect(await lab.leftovers()).not.toEqual([]);
    spied.unset("fail-DEL");
    await expect.poll(lab.leftovers, { timeout: 60_000 }).toEqual([]);
  });

  test("is released when every process is gone, as after a reboot", async () => {
    const lab = await openNetworkLab();
    const agent = await lab.start();
    lab.master.run("t", WEB, inNetworks(MAPPED));
    const { container_status } = await lab.status("t", "TASK_RUNNING");
    await crash(agent);
    const namespace = await lab.sh(`readlink /proc/${container_status?.executor_pid}/ns/net`);
    const members = `ps -eo pid,netns | awk '"net:[" $2 "]" == "${namespace}" {print $1}'`;
    expect(await lab.sh(members)).not.toBe("");
    // `kill` fails for a process that has already ended with the container's init.
    await lab.sh(`kill -9 $(${members}); true`);
    await expect.poll(() => lab.sh(members)).toBe("");
    expect((await lab.leftovers()).join()).toMatch(/MASQUERADE.*\/10\.237\.0\.2/);
    await lab.start();
    await expect.poll(lab.leftovers, { timeout: 60_000 }).toEqual([]);
  });
});
