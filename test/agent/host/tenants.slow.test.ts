/** What tasks can do to a machine with an installed agent: always, and under strict isolation. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Confinement, withConfinement } from "../../../worker/protocol/tasks/isolation.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { type DockerDaemon, startDockerDaemon, TEST_IMAGE } from "../../support/docker-daemon.ts";
import { type ImageRegistry, startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { tarOf } from "../../support/tar.ts";
import { callAgent, childOf, openStream } from "../api/ask.ts";
import { endMasters, newMaster } from "./agent-lab.ts";
import { cleanUp, startAgent, temporaryDirectory } from "./agent-process.ts";
import { type FakeMaster, FRAMEWORK, taskOf } from "./fake-master.ts";
import { PLANTED, plantMachine, UNIT } from "./planted-machine.ts";

const docker = requirement("docker");
const KINDS = ["host", "image", "docker"] as const;
type Kind = (typeof KINDS)[number];
const STRICT = { hostPaths: ["/srv/data", "/srv/models:ro"] };

const mount = (host_path: string, container_path: string, mode: "RO" | "RW" = "RW") =>
  ({ host_path, container_path, mode }) as const;

describe.skipIf(docker.missing)(docker.title("tasks on a machine with an installed agent"), () => {
  let machine: Awaited<ReturnType<typeof plantMachine>>;
  let daemon: DockerDaemon;
  let registry: ImageRegistry;
  let master: FakeMaster;
  let workDirectory = "";
  let api = { port: 0, headers: {} };
  let tasks = 0;

  beforeAll(async () => {
    machine = await plantMachine();
    machine.shell("mkdir -m 1777 /srv/team");
    daemon = await startDockerDaemon([], machine.through);
    registry = await startImageRegistry();
    registry.push("public/shell:1", { layers: [daemon.files], config: { Env: ["PATH=/bin"] } });
    master = await newMaster();
    workDirectory = temporaryDirectory();
    const agent = await startAgent(
      [
        ...["--config", "/srv/agent.json", "--master", master.url, "--work-dir", workDirectory],
        ...["--containerizers", "mesos,docker", "--docker-socket", daemon.socketPath],
        ...["--shared-dirs", "/srv/team"],
        // What an operator allows its own tasks does not extend to tenants.
        ...["--docker-allow-privileged", "--allowed-capabilities", "CHOWN,DAC_OVERRIDE,NET_RAW"],
      ],
      { through: machine.throughInstalled },
    );
    await master.until("the agent registers", () => master.registrations[0]);
    const token = readFileSync(join(workDirectory, "api-token"), "utf8").trim();
    const port = Number(/API at http:\/\/127\.0\.0\.1:(\d+)/.exec(agent.log())?.[1]);
    api = { port, headers: { Authorization: `Bearer ${token}` } };
  }, 60_000);
  afterAll(async () => {
    await endMasters();
    await cleanUp();
    await registry?.close();
    await daemon?.remove();
    machine?.remove();
  }, 60_000);

  interface Given extends Omit<mesos.ContainerInfo, "type" | "docker"> {
    readonly docker?: Partial<mesos.ContainerInfoDockerInfo>;
    readonly command?: mesos.CommandInfo;
    readonly isTrusted?: true;
  }

  function taskIn(kind: Kind, script: string, given: Given = {}): mesos.TaskInfo {
    const { command, isTrusted, docker: more, ...rest } = given;
    const name = `${registry.host}/public/shell:1`;
    const container: mesos.ContainerInfo = {
      host: { type: "MESOS", ...rest } as const,
      image: {
        type: "MESOS",
        mesos: { image: { type: "DOCKER", docker: { name } } },
        ...rest,
      } as const,
      docker: { type: "DOCKER", docker: { image: TEST_IMAGE, ...more }, ...rest } as const,
    }[kind];
    const value = `cd "$MESOS_SANDBOX"; ${script}\nexit 0`;
    const task = { ...taskOf(`t${++tasks}`, ""), container, command: { value, ...command } };
    return isTrusted ? task : withConfinement(task, STRICT);
  }

  const sandboxOf = (executorId: string): string =>
    join(workDirectory, "slaves/test-S0/frameworks/f1/executors", executorId, "runs/latest");

  function launch(task: mesos.TaskInfo): string {
    master.send({ type: "RUN_TASK", run_task: { framework: FRAMEWORK, task } });
    return task.task_id.value;
  }

  async function output(kind: Kind, script: string, given?: Given): Promise<string> {
    const id = launch(taskIn(kind, script, given));
    await master.state(id, "TASK_FINISHED");
    return readFileSync(join(sandboxOf(id), "stdout"), "utf8");
  }

  async function failure(kind: Kind, given: Given): Promise<string | undefined> {
    return (await master.state(launch(taskIn(kind, "true", given)), "TASK_FAILED")).message;
  }

  async function sessionIn(parent: mesos.ContainerID, value: string): Promise<string> {
    const launch_nested_container_session = {
      container_id: childOf(parent, "s"),
      command: { value },
    };
    const session = await openStream(
      api.port,
      { type: "LAUNCH_NESTED_CONTAINER_SESSION", launch_nested_container_session },
      { ...api.headers, Accept: "application/recordio", "Message-Accept": "application/json" },
    );
    await session.ended;
    return session.out().toString();
  }

  const linkTo = (name: string, target: string): mesos.CommandInfoURI => ({
    value: `data:;base64,${tarOf([{ name, type: "2", link: target }]).toString("base64")}`,
    output_file: "link.tar",
  });

  describe("a shared directory", () => {
    test.each([
      ["host", "/srv/team", "/srv/team"],
      ["image", "/srv/team:ro", "/srv/team"],
      ["image", "/srv", "/srv/team/sets"],
      ["docker", "/srv", "/srv"],
    ] as const)("is not mounted (%s) because %s is allowed", async (kind, allowed, host_path) => {
      machine.shell("mkdir -p /srv/team/sets");
      const container_path = kind === "host" ? "v" : "/v";
      const volumes = [{ host_path, container_path, mode: "RO" } as const];
      const task = taskIn(kind, "true", { volumes, isTrusted: true, command: { user: "nobody" } });
      const id = launch(withConfinement(task, { hostPaths: [allowed] }));
      expect((await master.state(id, "TASK_FAILED")).message).toContain("shared directory");
    });

    test("is not mounted, but a subdirectory that is allowed by itself is", async () => {
      machine.shell("mkdir -p /srv/team/sets");
      const volumes = [{ host_path: "/srv/team/sets", container_path: "/v", mode: "RO" } as const];
      const task = taskIn("image", "true", { volumes, isTrusted: true });
      const id = launch(withConfinement(task, { hostPaths: ["/srv/team/sets:ro"] }));
      await master.state(id, "TASK_FINISHED");
    });

    /** Returns the owner of the file that the task tried to write. */
    async function ownerAfter(kind: Kind, principal: string, to?: Confinement): Promise<string> {
      const file = `/srv/team/${tasks}`;
      const docker = { parameters: [{ key: "user", value: "65534" }] };
      const given = { isTrusted: true, command: { user: "nobody" }, docker } as const;
      const task = withConfinement(taskIn(kind, `touch ${file}`, given), to);
      master.send({
        type: "RUN_TASK",
        run_task: {
          framework: { ...FRAMEWORK, id: { value: principal.slice(8) }, principal },
          task,
        },
      });
      await master.state(task.task_id.value, "TASK_FINISHED");
      return machine.shell(`stat -c %u ${file} 2>/dev/null || echo none`).trim();
    }

    test.each([
      ["host", "65534", "65534"],
      ["image", "65534", "none"],
      ["docker", "65534", "none"],
    ] as const)("is writable for runs (%s) as the mode allows", async (kind, trusted, sharing) => {
      expect(await ownerAfter(kind, "rimrock:runs")).toBe(trusted);
      expect(await ownerAfter(kind, "rimrock:runs", STRICT)).toBe("none");
      expect(await ownerAfter(kind, "rimrock:runs", { ...STRICT, isSharing: true })).toBe(sharing);
    });

    test("is writable for the tasks of a run's group", async () => {
      const to = { ...STRICT, isSharing: true } as const;
      const task = withConfinement(taskIn("host", "touch /srv/team/grouped"), to);
      const info: mesos.ExecutorInfo = { type: "DEFAULT", executor_id: { value: "run" } };
      const run_task_group = {
        framework: { ...FRAMEWORK, id: { value: "runs" }, principal: "rimrock:runs" },
        executor: withConfinement(info, to),
        task_group: { tasks: [task] },
      };
      master.send({ type: "RUN_TASK_GROUP", run_task_group });
      await master.state(task.task_id.value, "TASK_FINISHED");
      expect(machine.shell("ls /srv/team")).toContain("grouped");
    });

    test.each([
      ["rimrock run touch", true],
      ["spark", false],
    ])("is writable for the framework '%s': %s", async (name, isWritable) => {
      const id = `own${tasks}`;
      const to = { ...STRICT, isSharing: true } as const;
      const task = withConfinement(taskIn("host", `touch /srv/team/${id}`), to);
      const framework = { ...FRAMEWORK, id: { value: id }, name };
      master.send({ type: "RUN_TASK", run_task: { framework, task } });
      await master.state(task.task_id.value, "TASK_FINISHED");
      expect(machine.shell("ls /srv/team").includes(id)).toBe(isWritable);
    });

    test("is not mounted in services", async () => {
      expect(await ownerAfter("image", "rimrock:marathon")).toBe("none");
    });
  });

  describe("in any mode", () => {
    const OWN = ["/etc/rimrock/agent.json", UNIT, "/opt/rimrock/rimrock-agent.mjs"];
    OWN.push("/usr/local/bin/rimrock-agent", "/srv/agent.json");
    const NEW = ["/etc/rimrock/agent.env", `${UNIT}.d/more.conf`];
    const installed = () =>
      machine.shell(`cat ${OWN.join(" ")} | cksum; ls /etc/rimrock ${UNIT}.d`);
    /** Prints `public`, and whatever it gets of the agent's files. */
    const tamper = (top: string, folders = "rimrock systemd") =>
      `cat ${top}/etc/public; for file in ${[...OWN, ...NEW].join(" ")}; do ` +
      `grep -c ${PLANTED} ${top}$file | grep -v '^0'; (echo changed >>${top}$file); rm -f ${top}$file; done; ` +
      // The kernel refuses to rename a mount point.
      `for folder in ${folders}; do grep -q " $(realpath ${top}/etc/$folder) " /proc/self/mountinfo || echo $folder can be renamed; done;`;

    test.for(KINDS)("root in %s cannot read or change the agent's files", async (kind) => {
      const before = installed();
      const volumes = (["RO", "RW"] as const).flatMap((mode) =>
        ["/etc", "/opt", "/usr/local/bin", "/srv"].map((path) => mount(path, mode + path, mode)),
      );
      const script = `id -u; ${tamper("RO", "")} ${tamper("RW")} ${kind === "host" ? tamper("") : "echo public"}`;
      expect(await output(kind, script, { volumes, isTrusted: true })).toBe(
        "0\npublic\npublic\npublic\n",
      );
      expect(installed()).toBe(before);
    });

    test.for(KINDS)("%s cannot mount the configuration itself", async (kind) => {
      const volumes = [mount("/etc/rimrock/agent.json", "config", "RO")];
      expect(await failure(kind, { volumes, isTrusted: true })).toContain(
        "is private to the agent",
      );
    });

    test("Docker's other ways to mount do not show it, or the agent's token", async () => {
      const parameters = [{ key: "volume", value: `${workDirectory}:/work:ro` }];
      const command = { uris: [linkTo("link", "/etc")] };
      const given = { docker: { parameters }, command, volumes: [mount("link", "/host")] };
      const script = "cat /host/public /host/rimrock/* /work/api-token; ls /work/meta";
      expect(await output("docker", script, { ...given, isTrusted: true })).toBe("public\n");
      const parameter = Object.entries({ type: "none", o: "bind", device: "/etc" }).map(
        ([key, value]) => ({ key, value }),
      );
      const docker_volume = { name: "etc", driver_options: { parameter } };
      const source = { type: "DOCKER_VOLUME", docker_volume } as const;
      const volumes = [{ container_path: "/host", mode: "RO", source } as const];
      expect(await failure("docker", { volumes, isTrusted: true })).toContain(
        "the agent's own files",
      );
    });

    test.for(OWN)("%s cannot be fetched", async (value) => {
      const given = { command: { uris: [{ value }] }, isTrusted: true } as const;
      expect(await failure("host", given)).toContain("the file is private to the agent");
    });
  });

  describe("under strict isolation", () => {
    const ALLOWED = [mount("/srv/data", "data"), mount("/srv/models", "models", "RO")];
    const RIGHTS = "grep -E '^(CapEff|NoNewPrivs)' /proc/self/status | tr -d '\\t\\n'; echo";
    const WRITABLE = `for at in /var/tmp /srv/other /srv/disk /tmp /dev/shm . "$HOME"; do [ -w $at ] && echo $at; done`;

    test("the agent reports that it can enforce it", () => {
      expect(master.registrations[0]?.enforces_strict_isolation).toBe(true);
    });

    test("without an image, a task is nobody on a read-only host", async () => {
      const script = `id -un; ${RIGHTS}; cat /etc/public /etc/root-only /run/socket; ${WRITABLE}`;
      expect(await output("host", script)).toMatch(
        /^nobody\nCapEff:0+NoNewPrivs:1\npublic\n\/tmp\n\/dev\/shm\n\.\n\S+\/runs\/\S+\n$/,
      );
    });

    test("a named user loses its supplementary groups, and root is refused", async () => {
      expect(await output("host", "id -G", { command: { user: "member" } })).toBe("4321\n");
      expect(await failure("host", { command: { user: "root" } })).toContain("running as root");
    });

    test.for(["image", "docker"] as const)("in %s, root has no raw sockets", async (kind) => {
      const [, user, effective = ""] =
        /^(\d+)\nCapEff:(\w+)NoNewPrivs:1\n$/.exec(await output(kind, `id -u; ${RIGHTS}`)) ?? [];
      const [NET_RAW, MKNOD] = [1n << 13n, 1n << 27n];
      expect([user, BigInt(`0x${effective}`) & (NET_RAW | MKNOD)]).toEqual(["0", 0n]);
    });

    test.for(KINDS)("%s mounts allowed paths in their modes", async (kind) => {
      const script = `echo ${kind} >data/${kind}; cat models/file; touch models/new`;
      expect(await output(kind, script, { volumes: ALLOWED })).toBe("model\n");
      expect(machine.shell(`cat /srv/data/${kind}; ls /srv/models`)).toBe(`${kind}\nfile\n`);
    });

    test.for(KINDS)("%s mounts nothing else, also not through a symlink", async (kind) => {
      const refused = (path: string) => failure(kind, { volumes: [mount(path, "v")] });
      expect(await refused("/srv/other")).toContain("rimrock isolation allow /srv/other");
      expect(await refused("/srv/models")).toContain("writing to the host path");
      expect(await refused("/srv/data/out")).toMatch(/a symlink|a subdirectory of the writable/);
      const linked = { command: { uris: [linkTo("link", "/etc")] }, volumes: [mount("link", "v")] };
      expect(await failure(kind, linked)).toContain("contains a symlink");
    });

    test("a part of an allowed path can be mounted, but not inside another volume", async () => {
      const part = mount("/srv/data/part", "/part");
      expect(await output("image", "touch /part/file && echo ok", { volumes: [part] })).toBe(
        "ok\n",
      );
      const volumes = [mount("/srv/data", "/data"), mount("files", "/data/out")];
      expect(await failure("image", { volumes })).toContain(
        "a volume mounted inside another volume",
      );
    });

    test.for<[Kind, Given, string]>([
      ["host", { volumes: [mount("files", "/etc")] }, "'/etc' without an image"],
      ["host", { volumes: [mount("files", "/tmp/a")] }, "'/tmp/a' without an image"],
      ["host", { linux_info: { share_pid_namespace: true } }, "the host's PID namespace"],
      ["image", { linux_info: { ipc_mode: "SHARE_PARENT" } }, "the host's IPC namespace"],
      [
        "image",
        { linux_info: { effective_capabilities: { capabilities: ["NET_RAW"] } } },
        "NET_RAW",
      ],
      ["docker", { docker: { privileged: true } }, "does not allow `privileged`"],
      ["docker", { docker: { parameters: [{ key: "volume", value: "/srv:/v" }] } }, "'/srv'"],
    ])("%s is refused %j", async ([kind, given, message]) => {
      expect(await failure(kind, given)).toContain(message);
    });

    test.for(KINDS)("the fetcher of %s reads only what nobody may read", async (kind) => {
      const fetching = (value: string) => ({ command: { uris: [{ value }] } });
      expect(await failure(kind, fetching("/etc/root-only"))).toContain("Permission denied");
      const script = "cat public; stat -c %u public .";
      const owner = kind === "host" ? 65534 : 0;
      expect(await output(kind, script, fetching("/etc/public"))).toBe(
        `public\n${owner}\n${owner}\n`,
      );
    });

    test("checks, sessions and nested containers are confined like their task", async () => {
      const value = `[ "$(id -un)" = nobody ] && [ ! -w /srv/other ]`;
      const check = { type: "COMMAND", command: { command: { value } }, delay_seconds: 0 } as const;
      const id = launch({ ...taskIn("host", "sleep 1000"), check });
      const parent = (await master.state(id, "TASK_RUNNING")).container_status?.container_id ?? {
        value: "",
      };
      const exitCode = () =>
        master.updates
          .map(({ status }) => status.check_status?.command?.exit_code)
          .find((it) => it !== undefined);
      expect(await master.until("the check has run", exitCode)).toBe(0);
      expect(await sessionIn(parent, `${value} && echo confined`)).toBe("confined\n");
      for (const more of [{ user: "root" }, { uris: [{ value: "/etc/public" }] }]) {
        const launch_container = {
          container_id: childOf(parent, "n"),
          command: { value: "true", ...more },
        };
        const call = { type: "LAUNCH_CONTAINER", launch_container };
        const { status, text } = await callAgent(api.port, call, api.headers);
        expect([status, text]).toEqual([400, expect.stringMatching(/strict isolation/i)]);
      }
    });

    test("a group's task writes to its own sandbox and shared volumes only", async () => {
      const sandbox_path = { type: "PARENT", path: "volumes/shared" } as const;
      const source = { type: "SANDBOX_PATH", sandbox_path } as const;
      const volumes = [{ container_path: "shared", mode: "RW", source } as const];
      const script = `id -un; for at in . shared /tmp ../../volumes/shared /srv/other; do [ -w $at ] && echo $at; done`;
      const task = taskIn("host", script, { volumes });
      const info: mesos.ExecutorInfo = { type: "DEFAULT", executor_id: { value: "group" } };
      const executor = withConfinement(info, STRICT);
      const run_task_group = { framework: FRAMEWORK, executor, task_group: { tasks: [task] } };
      master.send({ type: "RUN_TASK_GROUP", run_task_group });
      await master.state(task.task_id.value, "TASK_FINISHED");
      const stdout = join(sandboxOf("group"), "tasks", task.task_id.value, "stdout");
      expect(readFileSync(stdout, "utf8")).toBe("nobody\n.\nshared\n/tmp\n");
    });

    test("a session in a group cannot write to the sandboxes of its tasks", async () => {
      const task = taskIn("host", "sleep 1000");
      const info: mesos.ExecutorInfo = { type: "DEFAULT", executor_id: { value: "pod" } };
      const executor = withConfinement(info, STRICT);
      const run_task_group = { framework: FRAMEWORK, executor, task_group: { tasks: [task] } };
      master.send({ type: "RUN_TASK_GROUP", run_task_group });
      const { container_status } = await master.state(task.task_id.value, "TASK_RUNNING");
      const group = container_status?.container_id?.parent ?? { value: "" };
      const value =
        "id -un; for at in containers/*; do [ -d $at -a ! -w $at ] && echo closed; done";
      expect(await sessionIn(group, value)).toBe("nobody\nclosed\n");
    });

    test("a custom executor is confined", async () => {
      const command = { value: "id -un; [ -w /srv/other ] || echo read-only" };
      const info: mesos.ExecutorInfo = { executor_id: { value: "custom" }, command };
      const executor = withConfinement(info, STRICT);
      await master.state(
        launch({ ...taskOf("c", ""), command: undefined, executor }),
        "TASK_FAILED",
      );
      expect(readFileSync(join(sandboxOf("custom"), "stdout"), "utf8")).toBe("nobody\nread-only\n");
    });
  });
});
