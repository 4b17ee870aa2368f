/** MESOS tasks with images on a real agent: the updates that their frameworks receive. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { DOCKER_CAPABILITIES } from "../../../worker/protocol/docker/docker-defaults.ts";
import { DEFAULT_CAPABILITIES } from "../../../worker/protocol/tasks/isolation.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import {
  type ImageRegistry,
  PASSWORD,
  startImageRegistry,
  USER,
} from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { callAgent, childOf, onlyContainer, openStream } from "../api/ask.ts";
import { busyboxLayer } from "../containerizer/images/image-lab.ts";
import { endMasters, joined } from "./agent-lab.ts";
import { cleanUp, startAgent } from "./agent-process.ts";
import { archiveFor, ownerOf, runWithGroupVolume, volumeOf, WRITES_EVERYWHERE } from "./owned.ts";
import { privateTask } from "./secret-parts.ts";

const docker = requirement("docker");

describe.skipIf(docker.missing)(docker.title("a task of type MESOS with an image"), () => {
  let registry: ImageRegistry;
  let flags: readonly string[] = [];
  beforeAll(async () => {
    registry = await startImageRegistry();
    const layers = [busyboxLayer()];
    const config = { Env: ["PATH=/bin", "FROM=image"], Cmd: ["/bin/echo", "of the image"] };
    for (const name of ["public/shell:1", "private/shell:1"]) {
      registry.push(name, { layers, config });
    }
    registry.push("public/app:1", { layers, config: { Env: ["PATH=/bin"], User: "app" } });
    const auth = Buffer.from(`${USER}:${PASSWORD}`).toString("base64");
    const credentials = JSON.stringify({ auths: { [registry.host]: { auth } } });
    flags = ["--containerizer", "cgroups", "--docker-config", credentials];
  });
  afterEach(async () => {
    registry.intercept = undefined;
    await endMasters();
  });
  afterAll(async () => {
    await cleanUp();
    await registry.close();
  });

  function withImage(
    name: string,
    over: Partial<mesos.ContainerInfo> = {},
  ): Partial<mesos.TaskInfo> {
    const image = { type: "DOCKER", docker: { name: `${registry.host}/${name}` } } as const;
    return { container: { type: "MESOS", mesos: { image }, ...over } };
  }
  const sandboxOf = (workDirectory: string, executorId: string): string =>
    join(workDirectory, "slaves/test-S0/frameworks/f1/executors", executorId, "runs/latest");

  test("gets its login, variables and files from secrets", async () => {
    const { master } = await joined("--containerizer", "cgroups");
    registry.push("private/app:1", {
      layers: [busyboxLayer()],
      config: { Env: ["PATH=/bin"], User: "app" },
    });
    master.run("t1", "", privateTask(registry, "private/app:1", master.secrets));
    await master.state("t1", "TASK_FINISHED");
  });

  test.skipIf(requirement("oci-runtimes").missing).for([
    ["--oci-runtime=auto", [false, true, false, DOCKER_CAPABILITIES.join()]],
    ["--docker-allow-privileged", [false, false, false, undefined]],
    ["--allowed-capabilities=KILL,NET_ADMIN", [false, true, false, "KILL,NET_ADMIN"]],
    [
      "--isolation=filesystem/linux,namespaces/pid,linux/capabilities",
      [false, true, true, expect.any(String)],
    ],
    [
      "--oci-runtime=none --docker-allow-privileged",
      [true, true, false, DEFAULT_CAPABILITIES.join()],
    ],
  ] as const)("is placed by what an agent with %s reports", async ([options, expected]) => {
    const { master } = await joined("--containerizer", "cgroups", ...options.split(" "));
    const limits = master.registrations[0]?.limits ?? {};
    const lacks = [limits.lacks_oci_runtime, limits.lacks_privileged, limits.lacks_ipc_namespaces];
    expect([...lacks, limits.allowed_capabilities]).toEqual(expected);
  });

  test("stands in for a DOCKER container that needs nothing of Docker", async () => {
    const noPlugins = ["--network-cni-plugins-dir", "/nonexistent"];
    const { master, workDirectory } = await joined("--containerizer", "cgroups", ...noPlugins);
    expect(master.registrations[0]?.limits).toMatchObject({
      lacks_docker: true,
      lacks_images: false,
    });
    const docker = { image: `${registry.host}/public/shell:1` };
    master.run("t1", "", { command: { shell: false }, container: { type: "DOCKER", docker } });
    // As in a database's definition, a relative host path mounts the persistent volume.
    master.run("t2", "pwd > /var/db/rows", {
      resources: [volumeOf(master)],
      container: {
        type: "DOCKER",
        docker,
        volumes: [{ container_path: "/var/db", host_path: "data", mode: "RW" }],
      },
    });
    master.run("t3", "true", {
      container: { type: "DOCKER", docker: { ...docker, network: "BRIDGE" } },
    });
    for (const id of ["t1", "t2"]) await master.state(id, "TASK_FINISHED");
    expect(readFileSync(join(sandboxOf(workDirectory, "t1"), "stdout"), "utf8")).toBe(
      "of the image\n",
    );
    expect(readFileSync(join(workDirectory, "volumes/roles/r/v/rows"), "utf8")).toBe("/\n");
    expect((await master.state("t3", "TASK_FAILED")).message).toContain(
      "does not run Docker containers",
    );
  });

  test("runs in it, with the agent's credentials, its volumes and its checks", async () => {
    const { master, workDirectory } = await joined(...flags);
    const persistent: mesos.Resource = {
      ...{ name: "disk", type: "SCALAR", scalar: { value: 8 } },
      reservations: [{ type: "STATIC", role: "r" }],
      disk: { persistence: { id: "v" }, volume: { mode: "RW", container_path: "kept" } },
    };
    master.send({
      type: "APPLY_OPERATION",
      apply_operation: {
        ...{ operation_uuid: new Uint8Array(16), info: { type: "CREATE" } },
        resources: [persistent],
      },
    });
    const check: mesos.CheckInfo = {
      ...{ type: "COMMAND", delay_seconds: 0, interval_seconds: 0.2, timeout_seconds: 10 },
      command: { command: { value: "test -e /made && ! test -e /usr && exit 7" } },
    };
    const value =
      "echo $FROM $MESOS_SANDBOX $(ls -d /usr); echo data >kept/file; touch /made; " +
      "while ! test -e end; do sleep 0.05; done";
    master.run("t1", value, { ...withImage("private/shell:1"), check, resources: [persistent] });
    await master.until("the check is told", () =>
      master.updates.find(({ status }) => status.check_status?.command?.exit_code === 7),
    );
    const sandbox = sandboxOf(workDirectory, "t1");
    expect(readFileSync(join(sandbox, "stdout"), "utf8")).toBe("image /mnt/mesos/sandbox\n");
    const volume = join(workDirectory, "volumes/roles/r/v/file");
    expect(readFileSync(volume, "utf8")).toBe("data\n");
    expect(readFileSync(join(sandbox, "stderr"), "utf8")).toContain("Fetched the image");
  });

  test("whose user is the image's writes to its sandbox and volumes, and reads what it fetched", async () => {
    const { master, workDirectory } = await joined(...flags);
    const volume = volumeOf(master);
    const fetched = archiveFor(workDirectory);
    const command = { value: WRITES_EVERYWHERE, uris: [{ value: fetched }] };
    master.run("t1", "", { ...withImage("public/app:1"), command, resources: [volume] });
    await master.state("t1", "TASK_FINISHED");
    const sandbox = sandboxOf(workDirectory, "t1");
    expect(readFileSync(join(sandbox, "stdout"), "utf8")).toBe("1234\nstored\n");
    const path = join(workDirectory, "volumes/roles/r/v");
    expect([path, sandbox, join(sandbox, "folder/secret")].map(ownerOf)).toEqual([
      1234, 1234, 1234,
    ]);
  });

  test("in a group has its executor's persistent volume, and may write to it", async () => {
    const { master, workDirectory } = await joined(...flags);
    const value = "echo x >mine/rows && id -u";
    const image = { type: "DOCKER", docker: { name: `${registry.host}/public/app:1` } } as const;
    runWithGroupVolume(master, volumeOf(master), { value, image });
    await master.state("t", "TASK_FINISHED");
    const rows = join(workDirectory, "volumes/roles/r/v/rows");
    expect([ownerOf(rows), ownerOf(join(rows, ".."))]).toEqual([1234, 1234]);
  });

  test("cannot write to a volume that is read-only for its executor", async () => {
    const { master } = await joined(...flags);
    runWithGroupVolume(master, volumeOf(master, "RO"), { value: "ls mine && ! touch mine/rows" });
    await master.state("t", "TASK_FINISHED");
  });

  test("defaults to the image's command, alone and in a group", async () => {
    const { master, workDirectory } = await joined(...flags);
    master.run("t1", "", { ...withImage("public/shell:1"), command: { shell: false } });
    await master.state("t1", "TASK_FINISHED");
    const stdout = join(sandboxOf(workDirectory, "t1"), "stdout");
    expect(readFileSync(stdout, "utf8")).toBe("of the image\n");
    const shared: mesos.Volume = {
      ...{ mode: "RW", container_path: "shared" },
      source: { type: "SANDBOX_PATH", sandbox_path: { type: "PARENT", path: "shared" } },
    };
    const commands = {
      a: "echo from a >shared/file",
      b: "while ! test -e shared/file; do sleep 0.05; done; cat shared/file",
    };
    master.runGroup("e1", commands, withImage("public/shell:1", { volumes: [shared] }));
    await master.state("b", "TASK_FINISHED");
    const out = join(sandboxOf(workDirectory, "e1"), "tasks/b/stdout");
    expect(readFileSync(out, "utf8")).toBe("from a\n");
  });

  test("outlives its agent; the next agent enters it, and prunes unused images", async () => {
    const before = await joined(...flags, "--insecure-local");
    const { master, agent, args, workDirectory } = before;
    master.run("t1", "echo up; exec sleep 1000", withImage("public/shell:1"));
    await master.state("t1", "TASK_RUNNING");
    agent.child.kill("SIGKILL");
    await agent.ended;
    const next = await startAgent(args);
    await master.until("the next agent registers", () => master.registrations[1]);
    const port = Number(/API at http:\/\/127\.0\.0\.1:(\d+)/.exec(next.log())?.[1]);
    const task = await onlyContainer(port);
    const session = await openStream(
      port,
      {
        type: "LAUNCH_NESTED_CONTAINER_SESSION",
        launch_nested_container_session: {
          container_id: childOf(task, "s1"),
          command: { value: "echo $FROM; cat /etc/group; exit 0" },
        },
      },
      { Accept: "application/recordio", "Message-Accept": "application/json" },
    );
    await session.ended;
    expect(session.out().toString("utf8")).toBe("image\napp:x:1235:\nextra:x:1300:app\n");
    const layers = join(workDirectory, "images/l");
    const prune = { type: "PRUNE_IMAGES" };
    expect((await callAgent(port, prune)).status).toBe(200);
    expect(readdirSync(layers)).toHaveLength(2);
    master.send({
      type: "SHUTDOWN_FRAMEWORK",
      shutdown_framework: { framework_id: { value: "f1" } },
    });
    await expect.poll(() => readdirSync(join(workDirectory, "images/containers"))).toEqual([]);
    const image: mesos.Image = {
      ...{ type: "DOCKER", docker: { name: `${registry.host}/public/shell:1` } },
    };
    const sparing = { ...prune, prune_images: { excluded_images: [image] } };
    expect((await callAgent(port, sparing)).status).toBe(200);
    expect(readdirSync(layers)).toHaveLength(2);
    expect((await callAgent(port, prune)).status).toBe(200);
    expect(readdirSync(layers)).toEqual([]);
  });

  test("can be killed during the pull", async () => {
    const { master } = await joined(...flags);
    registry.asked.length = 0;
    registry.intercept = () => true;
    const run_number = master.run("t1", "true", withImage("public/slow:1"));
    await expect.poll(() => registry.asked.length).toBeGreaterThan(0);
    const ids = { framework_id: { value: "f1" }, task_id: { value: "t1" } };
    master.send({ type: "KILL_TASK", kill_task: { ...ids, run_number } });
    expect((await master.state("t1", "TASK_KILLED")).reason).toBe(
      "REASON_TASK_KILLED_DURING_LAUNCH",
    );
  });

  test("whose agent exits during the pull gets its image from the next agent", async () => {
    const { master, agent, args } = await joined(...flags);
    registry.asked.length = 0;
    registry.intercept = () => true;
    master.run("t1", "exit 0", withImage("public/shell:1"));
    await expect.poll(() => registry.asked.length).toBeGreaterThan(0);
    agent.child.kill("SIGKILL");
    await agent.ended;
    registry.intercept = undefined;
    await startAgent(args);
    await master.state("t1", "TASK_FINISHED");
    expect(master.statesOf("t1")).toEqual(["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED"]);
  });

  test("fails with a specific error if its image is unavailable", async () => {
    const { master, workDirectory } = await joined(...flags);
    master.run("t1", "true", withImage("public/missing:1"));
    const status = await master.state("t1", "TASK_FAILED");
    expect(status.reason).toBe("REASON_CONTAINER_LAUNCH_FAILED");
    expect(status.message).toContain("has no such image; check the image name and tag");
    const stderr = readFileSync(join(sandboxOf(workDirectory, "t1"), "stderr"), "utf8");
    expect(stderr).toContain("has no such image");
    const appc = { type: "MESOS", mesos: { image: { type: "APPC" } } } as const;
    master.run("t2", "true", { container: appc });
    expect((await master.state("t2", "TASK_FAILED")).message).toContain(
      "type APPC are not supported",
    );
    master.run("t3", "true", withImage("No Name"));
    expect((await master.state("t3", "TASK_FAILED")).message).toContain(
      "is not a valid image name",
    );
  });

  test("is refused by name by an agent without isolation, or without images", async () => {
    const plain = await joined();
    plain.master.run("t1", "true", withImage("public/shell:1"));
    expect((await plain.master.state("t1", "TASK_FAILED")).message).toContain(
      "needs --containerizer cgroups as root, or a local cluster from 'rimrock start --docker'",
    );
    const none = await joined("--containerizer", "cgroups", "--image-providers", "none");
    none.master.run("t1", "true", withImage("public/shell:1"));
    expect((await none.master.state("t1", "TASK_FAILED")).message).toContain(
      "start the agent with --image-providers DOCKER",
    );
  });
});
