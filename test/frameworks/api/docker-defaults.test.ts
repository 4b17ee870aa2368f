/** The field `dockerDefaults`: what is launched, where, and what a plan says. */
import { describe, expect, test } from "vitest";
import { DOCKER_CAPABILITIES } from "../../../worker/protocol/docker/docker-defaults.ts";
import { DEFAULT_CAPABILITIES, strictRefusal } from "../../../worker/protocol/tasks/isolation.ts";
import { machine } from "./project.ts";
import { app, openShell } from "./shell.ts";

const agent = (hostname, lacks, more = {}) =>
  machine(hostname, 8, { lacks, allowedCapabilities: DOCKER_CAPABILITIES, ...more });
const CRUN = agent("crun", ["docker", "privileged"]);
const OPEN = agent("open", ["docker"], { allowedCapabilities: undefined });
const BARE = agent("bare", ["docker", "privileged", "oci_runtime"], {
  allowedCapabilities: DEFAULT_CAPABILITIES,
});
const VPN = agent("vpn", ["docker", "privileged", "ipc_namespaces"], {
  allowedCapabilities: [...DOCKER_CAPABILITIES, "NET_ADMIN"],
});
const DOCKER = agent("docker", ["cgroups", "images"], { allowedCapabilities: undefined });

const MARKS = ["rimrock.as-docker=", "rimrock.docker-defaults="];
const parse = (texts) =>
  texts.map((text) => ({ key: text.split("=")[0], value: text.slice(text.indexOf("=") + 1) }));
/** "privileged" stands for the field. */
const onHost = (...texts) => ({
  dockerDefaults: true,
  cpus: 0.1,
  container: {
    docker: {
      image: "nginx",
      privileged: texts.includes("privileged"),
      parameters: parse(texts.filter((it) => it !== "privileged")),
    },
  },
});
const inProject = (...texts) => ({ ...onHost(...texts), networks: [{ name: "rimrock-private" }] });

async function open(agents, options = {}) {
  const shell = await openShell({ agents, ...options });
  return {
    ...shell,
    async launched() {
      await shell.cluster.advance(10_000);
      return shell.cluster.tasks().map(({ agent: { hostname }, info: { container } }) => {
        const parameters = container.docker?.parameters.map(({ key, value }) => `${key}=${value}`);
        return { ...container, hostname, parameters };
      });
    },
    async plan(fields, how = {}) {
      const input = app("/shop/web", fields);
      const { code, out, err } = await shell.run("deploy - --plan", { input, ...how });
      return { code, text: out + err };
    },
  };
}

describe("a launch", () => {
  test("has the marks, the overrides, Docker's settings and the usual bounding set", async () => {
    const { deploy, launched } = await open([OPEN]);
    const own = "init=true tty=true interactive=true group-add=video device=/dev/fuse".split(" ");
    const kept = [...own, "sysctl=net.core.somaxconn=9", "cap-drop=ALL"];
    await deploy(
      app("/shop/web", inProject(...kept, "cap-add=KILL", "workdir=/app", "privileged")),
    );
    const [{ type, parameters, linux_info }] = await launched();
    expect([type, linux_info.bounding_capabilities.capabilities]).toEqual(["MESOS", ["KILL"]]);
    expect(parameters).toEqual([...MARKS, "workdir=/app", ...kept, "privileged=true"]);
  });

  test.for([undefined, false])("is as before if the field is %s", async (dockerDefaults) => {
    const { deploy, launched, plan } = await open([OPEN]);
    await deploy(app("/shop/web", { ...inProject("init=true", "cap-drop=KILL"), dockerDefaults }));
    expect((await launched())[0].parameters).toEqual([MARKS[0]]);
    for (const text of ["privileged", "group-add=video", "sysctl=net.core.somaxconn=9"])
      expect((await plan({ ...inProject(text), dockerDefaults })).text).toContain("needs Docker");
  });

  test("of a short service, a job, a run and a container of type MESOS has the marks", async () => {
    const { deploy, launched, operator } = await open([CRUN]);
    const short = { image: "nginx", dockerDefaults: true, cpus: 0.1 };
    const linuxInfo = { ipcInfo: { mode: "PRIVATE", shmSize: 7 } };
    await deploy({ name: "short", ...short });
    await deploy({ name: "mesos", ...short, container: { type: "MESOS", linuxInfo } });
    await operator.jobs.save({ name: "j", ...short });
    await operator.jobs.run("j");
    await operator.runs.create({ command: "true", ...short });
    const all = await launched();
    expect(all.map((it) => [it.type, it.parameters])).toEqual(Array(4).fill(["MESOS", MARKS]));
    expect(all.flatMap((it) => it.linux_info?.shm_size ?? [])).toEqual([7]);
  });

  test.for([
    [inProject(), "bare:MESOS crun:MESOS open:MESOS vpn:MESOS"],
    [inProject("tty=true", "cap-drop=KILL"), "bare:MESOS crun:MESOS open:MESOS vpn:MESOS"],
    [inProject("group-add=44"), "crun:MESOS open:MESOS vpn:MESOS"],
    [inProject("sysctl=kernel.shmmax=9"), "crun:MESOS open:MESOS"],
    [inProject("cap-add=NET_RAW"), "crun:MESOS open:MESOS vpn:MESOS"],
    [inProject("cap-add=NET_ADMIN"), "open:MESOS vpn:MESOS"],
    [inProject("cap-add=ALL"), "open:MESOS"],
    [inProject("device=/dev/fuse"), "open:MESOS"],
    [inProject("privileged"), "open:MESOS"],
    [onHost(), "bare:DOCKER crun:MESOS docker:DOCKER open:MESOS vpn:MESOS"],
    [onHost("workdir=/"), "crun:MESOS docker:DOCKER open:MESOS vpn:MESOS"],
    [onHost("privileged"), "docker:DOCKER open:MESOS"],
    [onHost("pid=host"), "docker:DOCKER"],
  ])("%# goes only to agents that can run it", async ([fields, expected]) => {
    const { deploy, launched } = await open([CRUN, OPEN, BARE, VPN, DOCKER]);
    for (const name of ["crun", "open", "bare", "vpn", "docker"]) {
      const constraints = [["hostname", "IS", name]];
      await deploy(app(`/${name}/web`, { ...fields, constraints }), "--anyway");
    }
    const places = (await launched()).map(({ hostname, type }) => `${hostname}:${type}`);
    expect(places.sort().join(" ")).toBe(expected);
  });

  test("of a job waits for an agent that allows its capability", async () => {
    const { operator, launched, cluster } = await open([CRUN]);
    const networks = [{ name: "rimrock-private", project: "/shop" }];
    await operator.jobs.save(
      { name: "j", ...inProject("cap-add=NET_ADMIN"), networks },
      { anyway: true },
    );
    await operator.jobs.run("j");
    expect(await launched()).toEqual([]);
    await cluster.addAgent(VPN);
    expect((await launched()).map(({ hostname }) => hostname)).toEqual(["vpn"]);
  });
});

describe("a plan", () => {
  test.for([
    [CRUN, inProject("privileged"), "needs --docker-allow-privileged"],
    [CRUN, inProject("device=/dev/dri"), "needs --docker-allow-privileged"],
    [CRUN, inProject("cap-add=NET_ADMIN"), "NET_ADMIN (add it to --allowed-capabilities, or use"],
    [BARE, inProject("cap-add=NET_RAW"), "NET_RAW (add it to --allowed-capabilities)"],
    [BARE, inProject("group-add=video"), "apt-get install crun"],
    [BARE, onHost("group-add=video"), "apt-get install crun"],
    [VPN, inProject("sysctl=kernel.shmmax=9"), "namespaces/ipc"],
    [OPEN, onHost("sysctl=net.core.somaxconn=9"), "shares the machine's network"],
    [OPEN, inProject("ipc=host", "sysctl=kernel.sem=1 2 3 4"), "machine's IPC namespace"],
    [OPEN, inProject("sysctl=vm.swappiness=1"), "cannot be 'vm.swappiness=1'"],
    [OPEN, inProject("device=/etc/shadow"), "cannot be '/etc/shadow'"],
    [OPEN, inProject("cap-drop=NOTHING"), "'cap-drop=NOTHING'"],
    [OPEN, { dockerDefaults: true }, "needs an image"],
  ])("%# is rejected with what would allow it", async ([spec, fields, advice]) => {
    const { code, text } = await (await open([spec])).plan(fields);
    expect([code, text]).toEqual([1, expect.stringContaining(advice)]);
  });

  test("of a job or run without an image is rejected", async () => {
    const { operator } = await open([CRUN]);
    const fields = { command: "true", dockerDefaults: true };
    await expect(operator.runs.create(fields)).rejects.toThrow("needs an image");
    await expect(operator.jobs.save({ name: "j", ...fields })).rejects.toThrow("needs an image");
  });

  test("takes an agent of an earlier release to have no runtime, and any capability", async () => {
    const { plan, cluster, start } = await open([]);
    await cluster.addAgent({ ...machine("old"), limits: { networks: CRUN.networks } });
    expect((await plan(inProject("group-add=44"))).text).toMatch(/cannot run: .*an OCI runtime/);
    expect((await plan(inProject("cap-add=NET_ADMIN"))).code).toBe(0);
    expect((await start("agent show old").end()).out).toMatch(/features.*an OCI runtime/);
  });

  test("names the agents on which a service would lack Docker's defaults", async () => {
    const both = agent("both", ["oci_runtime"]);
    const { plan } = await open([CRUN, BARE, DOCKER, both]);
    const warned = async (fields) =>
      /warning: On (.*?), .*apt-get install crun/.exec((await plan(fields)).text)?.[1];
    expect(await warned(inProject())).toBe("agents bare and both");
    expect(await warned(onHost())).toBe("agent bare");
    expect(await warned({ ...inProject(), constraints: [["hostname", "IS", "crun"]] })).toBe(
      undefined,
    );
    expect(await warned(inProject("group-add=44"))).toBe(undefined);
    expect(await warned({ ...inProject(), dockerDefaults: undefined })).toBe(undefined);
  });

  test.for([
    [inProject("privileged"), true],
    [inProject("cap-add=cap_net_admin"), true],
    [inProject("cap-add=ALL"), true],
    [inProject("cap-add=ALL", "cap-drop=NET_ADMIN"), false],
    [inProject("cap-add=SYS_NICE"), false],
    [onHost("privileged"), false],
  ])("%# warns of what gets around the isolation of projects", async ([fields, isWarned]) => {
    const { code, text } = await (await open([OPEN])).plan(fields);
    expect([code, text.includes("other projects")]).toEqual([0, isWarned]);
  });

  test("says that a terminal is ignored only where Docker may run the service", async () => {
    const { plan } = await open([OPEN]);
    expect((await plan(inProject("tty=true", "interactive=true"))).text).not.toContain("ignored");
    expect((await plan(onHost("tty=true"))).text).toContain(
      "'tty' is ignored on agents with Docker",
    );
  });
});

describe("strict isolation", () => {
  test.for([
    inProject("privileged"),
    inProject("device=/dev/fuse"),
    inProject("cap-add=NET_RAW"),
    inProject("sysctl=net.ipv4.ip_forward=1"),
    onHost("privileged"),
    onHost("device=/dev/fuse"),
  ])("rejects a tenant's plan %#, and not an operator's", async (fields) => {
    const { plan, cluster, operator } = await open([OPEN], { secure: true });
    await operator.isolation.set({ mode: "strict" });
    const RIMROCK_TOKEN = await cluster.token({
      kind: "framework",
      principal: "team",
      roles: ["team"],
    });
    const { code, text } = await plan(
      { ...fields, role: "team" },
      { environment: { RIMROCK_TOKEN } },
    );
    expect([code, text]).toEqual([1, expect.stringContaining("rimrock isolation set trusted")]);
    expect((await plan(fields)).code).toBe(0);
  });

  const refusal = (...texts) => {
    const docker = { image: "a", parameters: parse(texts) };
    const mesos = { image: { type: "DOCKER", docker: { name: "a" } } };
    const container = { type: "MESOS", mesos, docker };
    return strictRefusal({ hostPaths: [] }, { container }, { isInGroup: false });
  };

  test.for([
    "privileged=false",
    "group-add=0",
    "sysctl=net.core.somaxconn=1024",
    "sysctl=net.ipv4.tcp_keepalive_time=60",
    "sysctl=net.ipv4.ip_local_port_range=1024 65000",
    "sysctl=net.ipv4.ip_unprivileged_port_start=0",
    "sysctl=net.ipv4.ping_group_range=0 1000",
    "sysctl=net.ipv6.conf.all.disable_ipv6=1",
    "sysctl=kernel.shmmax=1",
    "sysctl=fs.mqueue.msg_max=20",
  ])("allows a framework's %s", (text) => {
    expect(refusal(...MARKS, text)).toBeUndefined();
  });

  test.for([
    "privileged=",
    "privileged=yes",
    "device=/dev/null",
    "sysctl=net.ipv6.conf.all.disable_ipv6=0",
    "sysctl=net.ipv4.conf.all.rp_filter=0",
    "sysctl=net.core.somaxconn.x=1",
    "sysctl=kernel.core_pattern=x",
  ])("rejects a framework's %s, where it would have an effect", (text) => {
    expect(refusal(...MARKS, text)).toContain("Strict isolation does not allow");
    expect(refusal(MARKS[0], text)).toBeUndefined();
  });
});
