/** Docker's daemon, images and networks, all tested on a private daemon. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { ComposingContainerizer } from "../../../agent/containerizer/composing.ts";
import {
  type Containerizer,
  type ContainerSpec,
  describeLaunchError,
} from "../../../agent/containerizer/containerizer.ts";
import { DevicePool } from "../../../agent/containerizer/devices/pool.ts";
import { createBody } from "../../../agent/containerizer/docker/create-body.ts";
import { DOCKER_DEFAULTS } from "../../../agent/containerizer/docker/docker.ts";
import { DockerContainerizer } from "../../../agent/containerizer/docker/docker-containerizer.ts";
import {
  DockerRecords,
  type DockerStage,
  OWNER_FILE,
} from "../../../agent/containerizer/docker/records.ts";
import type { DockerSpec } from "../../../agent/containerizer/docker/spec.ts";
import { freePort } from "../../e2e/harness.ts";
import { type DockerDaemon, startDockerDaemon } from "../../support/docker-daemon.ts";
import {
  type ImageRegistry,
  PASSWORD,
  startImageRegistry,
  USER,
} from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import {
  dockerSpec,
  inLab,
  type Lab,
  output,
  run,
  specOf,
  start,
  until,
  within,
} from "./harness.ts";

const docker = requirement("docker");
const exits = (code: number) => ({ kind: "EXITED", code, waitStatus: code << 8 });

describe.skipIf(docker.missing)(docker.title("on a Docker daemon"), () => {
  let daemon: DockerDaemon;
  let registry: ImageRegistry;
  let digest = "";
  beforeAll(async () => {
    daemon = await startDockerDaemon();
    process.env.RIMROCK_TEST_DOCKER = daemon.socketPath;
    registry = await startImageRegistry();
    const config = { Cmd: ["/bin/sh", "-c", "echo its own"], Env: ["PATH=/bin"] };
    digest = registry.push("public/app:1", { layers: [daemon.files], config });
    registry.push("private/app:1", { layers: [daemon.files], config });
  }, 60_000);
  afterAll(async () => {
    await registry.close();
    await daemon.remove();
  }, 60_000);

  const inDocker = (check: (lab: Lab) => Promise<void>) => () => inLab("docker", check);
  const refusal = async (
    { containerizer }: { readonly containerizer: Containerizer },
    spec: ContainerSpec,
  ): Promise<string> => {
    const launched = await containerizer.launch(spec);
    assert.ok(!launched.ok, "the launch must be refused");
    return describeLaunchError(launched.error);
  };
  const begin = async (containerizer: Containerizer, spec: ContainerSpec): Promise<void> => {
    const launched = await containerizer.launch(spec);
    assert.ok(launched.ok, launched.ok ? "" : describeLaunchError(launched.error));
  };
  const dockerOf = (over: Partial<DockerSpec>) => ({ docker: dockerSpec(over) });
  const login = (user: string, password: string): string => {
    const auth = Buffer.from(`${user}:${password}`).toString("base64");
    return JSON.stringify({ auths: { [registry.host]: { auth } } });
  };

  test(
    "a missing image is pulled once, and its own command runs",
    inDocker(async (lab) => {
      const image = `${registry.host}/public/app:1`;
      const own = { shell: false as const, value: "", arguments: [] };
      const before = registry.asked.length;
      const ran = await Promise.all(
        [1, 2].map(() => run(lab, "", { ...dockerOf({ image }), command: own })),
      );
      assert.deepEqual(
        ran.map(({ stdout, stderr }) => [stdout, stderr]),
        [1, 2].map(() => ["its own\n", ""]),
      );
      const layers = registry.asked.slice(before).filter((path) => path.includes("/blobs/"));
      assert.equal(new Set(layers).size, layers.length, "no blob was asked for twice");
      const after = registry.asked.length;
      await run(lab, "true", dockerOf({ image }));
      assert.equal(registry.asked.length, after, "what is here is not asked for");
      await run(lab, "true", dockerOf({ image, forcePull: true }));
      assert.ok(registry.asked.length > after, "but it is when the task wants so");
      const byDigest = `${registry.host}/public/app@${digest}`;
      assert.deepEqual(
        (await run(lab, "exit 3", dockerOf({ image: byDigest }))).termination,
        exits(3),
      );
    }),
  );

  test(
    "an image stored for another platform is pulled for the requested one",
    inDocker(async (lab) => {
      const image = `${registry.host}/public/both:1`;
      const layers = [daemon.files];
      registry.push("public/both:1", { layers, isOci: true });
      await run(lab, "true", dockerOf({ image }));
      registry.push("public/both:1", { layers, isOci: true, architecture: "s390x" });
      const overrides = { config: {}, hostConfig: {}, endpoint: {}, platform: "linux/s390x" };
      const ran = await run(lab, "exit 3", dockerOf({ image, overrides }));
      assert.deepEqual(ran.termination, exits(3));
    }),
  );

  test(
    "an unavailable image fails the launch, with advice",
    inDocker(async (lab) => {
      const why = async (image: string): Promise<string> =>
        refusal(lab, specOf(lab, "true", dockerOf({ image })));
      assert.match(
        await why(`${registry.host}/absent/app:1`),
        /^Failed to pull the image '.*absent\/app:1': .*manifest unknown.*check the image name and tag/,
      );
      assert.match(await why(`${registry.host}/private/app:1`), /--docker-config/);
      assert.match(
        await why(`${registry.host}/limited/app:1`),
        /the registry's rate limit was reached/,
      );
      assert.match(await why("127.0.0.1:1/no/registry"), /connection refused.*is reachable/);
      assert.match(await why("Not An Image"), /'Not An Image' is not a valid image name/);
    }),
  );

  test(
    "credentials come from the operator, or in the task's own sandbox",
    inDocker(async (lab) => {
      const image = `${registry.host}/private/app:1`;
      const options = { ...DOCKER_DEFAULTS, socketPath: daemon.socketPath };
      const agentWith = (config: string) => {
        const runtimeDirectory = join(lab.directory, "other");
        return new DockerContainerizer(
          { ...lab.options, runtimeDirectory },
          { ...options, config },
        );
      };
      const wrong = agentWith(login(USER, "wrong"));
      await wrong.recover([]);
      const spec = specOf(lab, "exit 4", dockerOf({ image }));
      assert.match(
        await refusal({ containerizer: wrong }, spec),
        /incorrect username|unauthorized/,
      );
      mkdirSync(join(spec.sandboxDirectory, ".docker"));
      const file = join(spec.sandboxDirectory, ".docker/config.json");
      writeFileSync(file, login(USER, PASSWORD));
      // Credentials in the sandbox take precedence.
      await begin(wrong, spec);
      assert.deepEqual(await within(20_000, wrong.wait(spec.containerId)), exits(4));
      await wrong.remove(spec.containerId);
      await daemon.call("DELETE", `/images/${registry.host}/private/app:1?force=1`);
      const right = agentWith(login(USER, PASSWORD));
      const second = specOf(lab, "exit 5", dockerOf({ image }));
      await begin(right, second);
      assert.deepEqual(await within(20_000, right.wait(second.containerId)), exits(5));
      await right.remove(second.containerId);
    }),
  );

  test(
    "a pull ends when its task is killed, and when nothing arrives any more",
    inDocker(async (lab) => {
      const image = `${registry.host}/slow/app:1`;
      const spec = specOf(lab, "true", dockerOf({ image }));
      const launch = lab.containerizer.launch(spec);
      await until("the image is asked for", () =>
        registry.asked.some((path) => path.includes("/slow/app/manifests/")),
      );
      await within(5_000, lab.containerizer.destroy(spec.containerId));
      const cancelled = await within(5_000, launch);
      assert.deepEqual(cancelled, { ok: false, error: { code: "LAUNCH_CANCELLED" } });
      const socketPath = daemon.socketPath;
      const hasty = new DockerContainerizer(
        { ...lab.options, runtimeDirectory: join(lab.directory, "hasty") },
        { ...DOCKER_DEFAULTS, socketPath, pullStallMs: 300 },
      );
      await hasty.recover([]);
      const stalled = specOf(lab, "true", dockerOf({ image }));
      const why = await within(10_000, refusal({ containerizer: hasty }, stalled));
      assert.match(why, /no data received for 0 s; check that the registry is reachable/);
    }),
  );

  test(
    "options that weaken isolation need the operator's permission",
    inDocker(async (lab) => {
      const privileged = { privileged: true, privileges: ["`privileged`"] };
      const command = "mount -t tmpfs none /tmp";
      assert.match(
        await refusal(lab, specOf(lab, command, dockerOf(privileged))),
        /^`privileged` weakens container isolation.*--docker-allow-privileged$/,
      );
      const { termination } = await run(lab, command);
      assert.notDeepEqual(termination, exits(0));
      const hostConfig = { CapAdd: ["SYS_ADMIN"] };
      const overrides = { config: {}, hostConfig, endpoint: {} };
      const adding = { privileges: ["the Docker parameter 'cap-add'"], overrides };
      const spec = specOf(lab, command, dockerOf(adding));
      assert.match(await refusal(lab, spec), /^the Docker parameter 'cap-add' weakens/);
      const socketPath = daemon.socketPath;
      const allowing = new DockerContainerizer(
        { ...lab.options, runtimeDirectory: join(lab.directory, "allowing") },
        { ...DOCKER_DEFAULTS, socketPath, allowPrivileged: true },
      );
      await allowing.recover([]);
      await begin(allowing, spec);
      assert.deepEqual(await within(20_000, allowing.wait(spec.containerId)), exits(0));
      await allowing.remove(spec.containerId);
    }),
  );

  test(
    "volumes of the host, of the sandbox and of Docker are where they should be",
    inDocker(async (lab) => {
      const host = join(lab.directory, "host");
      mkdirSync(host);
      writeFileSync(join(host, "given"), "given\n");
      const volume = (source: DockerSpec["volumes"][number]["source"], containerPath: string) => ({
        ...{ source, containerPath, readOnly: containerPath === "/given" },
      });
      const volumes = [
        volume({ type: "HOST", path: host }, "/given"),
        volume({ type: "SANDBOX", path: "deep/er" }, "/shared"),
        volume({ type: "NAMED", name: `named-${process.pid}`, options: {} }, "/named"),
      ];
      const command =
        "cat /given/given; touch /given/no 2>&1; echo s >/shared/file; echo n >/named/file";
      const spec = await start(lab, command, dockerOf({ volumes }));
      await within(20_000, lab.containerizer.wait(spec.containerId));
      assert.match(output(spec, "stdout"), /^given\n.*Read-only file system\n$/);
      assert.equal(readFileSync(join(spec.sandboxDirectory, "deep/er/file"), "utf8"), "s\n");
      assert.equal((await run(lab, "cat /named/file", dockerOf({ volumes }))).stdout, "n\n");
      await lab.containerizer.remove(spec.containerId);
    }),
  );

  test(
    "a port maps to a bridged container, and the container's address is reported",
    inDocker(async (lab) => {
      const port = await freePort();
      const bridge = {
        network: { mode: "bridge" as const },
        portMappings: [{ hostPort: port, containerPort: 80, protocol: "tcp" }],
        hostname: "inner",
      };
      const command =
        "hostname; echo up; mkdir -p /www; echo served >/www/index; httpd -f -p 80 -h /www";
      const spec = specOf(lab, command, dockerOf(bridge));
      const launched = await lab.containerizer.launch(spec);
      assert.ok(launched.ok, launched.ok ? "" : describeLaunchError(launched.error));
      const [address] = launched.value.ipAddresses ?? [];
      assert.match(address ?? "", /^172\.\d+\.\d+\.\d+$/);
      assert.equal(JSON.parse(String(launched.value.data))[0].Name, `/mesos-${spec.containerId}`);
      await until("it is up", () => output(spec, "stdout") === "inner\nup\n");
      assert.equal(await retried(() => fetch(`http://127.0.0.1:${port}/index`)), "served\n");
      const taken = specOf(lab, "true", dockerOf(bridge));
      assert.match(await refusal(lab, taken), /port is already allocated.*exclude the port/);
      await lab.containerizer.remove(spec.containerId);
    }),
  );

  test(
    "another test's daemon neither shares nor deletes this daemon's bridge",
    inDocker(async (lab) => {
      const other = await startDockerDaemon(["--bridge=none"]);
      const theirs = await other.call("GET", "/networks/bridge").finally(other.remove);
      const ours = await daemon.call("GET", "/networks/bridge");
      assert.notEqual(ours.IPAM.Config[0].Subnet, theirs.IPAM.Config[0].Subnet);
      const ran = await run(lab, "true", dockerOf({ network: { mode: "bridge" } }));
      assert.deepEqual(ran.termination, exits(0));
    }),
  );

  test(
    "parameters act like the flags of docker run",
    inDocker(async (lab) => {
      const config = { User: "nobody", WorkingDir: "/tmp", Env: ["MORE=1"] };
      const hostConfig = { Init: true, Ulimits: [{ Name: "nofile", Soft: 77, Hard: 77 }] };
      const overrides = { config, hostConfig, endpoint: {} };
      const ran = await run(lab, 'id -u; pwd; echo "$MORE"; ulimit -n', dockerOf({ overrides }));
      assert.equal(ran.stdout, "65534\n/tmp\n1\n77\n");
    }),
  );

  test(
    "a GPU is assigned by name to one container, and freed when that container is gone",
    inDocker(async (lab) => {
      const gpus = [
        { minor: 0, uuid: "GPU-a", files: [] },
        { minor: 1, files: [] },
      ];
      const devices = new DevicePool({ ...lab.options, cdiDirectories: [] });
      devices.setGpus(gpus);
      const more = specOf(lab, "true", dockerOf({ gpus: 3 }));
      const options = { ...DOCKER_DEFAULTS, socketPath: daemon.socketPath };
      const docker = new DockerContainerizer(lab.options, options);
      const agent = new ComposingContainerizer({ docker, devices, isDocker: () => true });
      assert.match(await refusal({ containerizer: agent }, more), /3 GPUs.*2 of 2 GPUs are free/);
      const one = specOf(lab, "true", dockerOf({ gpus: 1 }));
      const why = await refusal({ containerizer: agent }, one);
      // This machine has no GPU driver, but the GPU was still requested.
      assert.match(why, /could not select device driver "nvidia".*container toolkit/);
      const both = specOf(lab, "true", dockerOf({ gpus: 2 }));
      const assigned = await devices.assign(both, { isIsolated: true });
      assert.ok(assigned.ok, "a launch that failed has none");
      assert.match(await refusal({ containerizer: agent }, one), /1 GPUs.*0 of 2 GPUs are free/);
      const body = createBody(assigned.value, dockerSpec({ gpus: 2 }), { owner: "o" });
      const request = { Driver: "nvidia", DeviceIDs: ["GPU-a", "1"], Capabilities: [["gpu"]] };
      // The body of a create call.
      const { DeviceRequests } = body.HostConfig as { DeviceRequests: unknown };
      assert.deepEqual(DeviceRequests, [request]);
    }),
  );

  test(
    "a daemon that cannot provide a CDI device does not start the container without it",
    inDocker(async (lab) => {
      const kind = "example.com/null";
      const containerEdits = { deviceNodes: [{ path: "/dev/null" }] };
      const spec = JSON.stringify({ kind, devices: [{ name: "0", containerEdits }] });
      writeFileSync(join(lab.directory, "null.json"), spec);
      const [kinds, cdiDirectories] = [[{ kind, shares: 1 }], [lab.directory]];
      const devices = new DevicePool({ ...lab.options, kinds, cdiDirectories });
      await devices.findDevices();
      const options = { ...DOCKER_DEFAULTS, socketPath: daemon.socketPath };
      const docker = new DockerContainerizer(lab.options, options);
      const containerizer = new ComposingContainerizer({ docker, devices, isDocker: () => true });
      const one = specOf(lab, "true", { deviceCounts: { [kind]: 1 } });
      // A daemon with CDI does not read this directory.
      assert.match(await refusal({ containerizer }, one), /has no CDI support|unresolvable CDI/);
    }),
  );

  test(
    "a foreign container is left alone, even if it has our name",
    inDocker(async (lab) => {
      const spec = specOf(lab, "true");
      const body = JSON.stringify({ Image: "rimrock-test:1", Cmd: ["sleep", "60"] });
      await daemon.call("POST", `/containers/create?name=mesos-${spec.containerId}`, body);
      assert.match(await refusal(lab, spec), /already in use.*was created outside of Rimrock/);
      const other = { ...lab.options, runtimeDirectory: join(lab.directory, "other") };
      const socketPath = daemon.socketPath;
      const neighbour = new DockerContainerizer(other, { ...DOCKER_DEFAULTS, socketPath });
      await neighbour.recover([]);
      const theirs = specOf(lab, "sleep 60");
      await begin(neighbour, theirs);
      const again = new DockerContainerizer(lab.options, { ...DOCKER_DEFAULTS, socketPath });
      assert.deepEqual(await again.recover([]), { containers: [], orphans: [] });
      assert.ok((await neighbour.usage(theirs.containerId)).ok);
      await neighbour.remove(theirs.containerId);
      await daemon.call("DELETE", `/containers/mesos-${spec.containerId}?force=1`);
    }),
  );

  test(
    "an agent recovers its progress after a crash between any two calls",
    inDocker(async (lab) => {
      const { runtimeDirectory } = lab.options;
      const owner = readFileSync(join(runtimeDirectory, OWNER_FILE), "utf8").trim();
      /** The state after the create call, with the record as of that moment. */
      const left = async (state: "CREATING" | "STARTING") => {
        const spec = specOf(lab, "sleep 60");
        const docker = spec.docker ?? dockerSpec();
        const body = JSON.stringify(createBody(spec, docker, { owner }));
        const path = `/containers/create?name=mesos-${spec.containerId}`;
        // The Engine's own answer.
        const { Id: dockerId } = (await daemon.call("POST", path, body)) as { Id: string };
        const stage = state === "CREATING" ? { state } : { state, dockerId };
        const { containerId, sandboxDirectory } = spec;
        const record = new DockerRecords(runtimeDirectory).write(containerId, {
          // One of the two shapes, by the state.
          stage: stage as DockerStage,
          sandboxDirectory,
        });
        assert.ok(record.ok);
        return { containerId, dockerId };
      };
      const created = await left("CREATING");
      const unstarted = await left("STARTING");
      const late = await left("STARTING");
      const started = await left("STARTING");
      await daemon.call("POST", `/containers/${started.dockerId}/start`);
      const next = new DockerContainerizer(lab.options, {
        ...DOCKER_DEFAULTS,
        socketPath: daemon.socketPath,
      });
      const known = [created, unstarted, late, started].map(({ containerId }) => ({ containerId }));
      const recovering = next.recover(known);
      // The dead agent's call was still in flight.
      await sleep(100);
      await daemon.call("POST", `/containers/${late.dockerId}/start`);
      const { containers, orphans } = await recovering;
      assert.deepEqual(orphans, []);
      assert.deepEqual(
        containers.map((each) => (each.state === "ENDED" ? each.termination.kind : each.state)),
        ["NOT_STARTED", "NOT_STARTED", "RUNNING", "RUNNING"],
      );
      for (const { containerId } of [created, unstarted]) await next.remove(containerId);
      // The Engine's own list.
      const all = (await daemon.call("GET", "/containers/json?all=1")) as { Id: string }[];
      const ids = all.map(({ Id }) => Id);
      assert.deepEqual(ids.toSorted(), [late.dockerId, started.dockerId].toSorted());
    }),
  );

  test(
    "many containers are all recovered and keep running",
    inDocker(async (lab) => {
      const count = 8;
      const specs = await Promise.all(Array.from({ length: count }, () => start(lab, "sleep 60")));
      const next = new DockerContainerizer(lab.options, {
        ...DOCKER_DEFAULTS,
        socketPath: daemon.socketPath,
      });
      const { containers, orphans } = await next.recover(
        specs.map(({ containerId }) => ({ containerId })),
      );
      await sleep(500);
      assert.deepEqual(orphans, []);
      assert.deepEqual(
        containers.map(({ state }) => state),
        specs.map(() => "RUNNING"),
      );
      for (const { containerId } of specs) assert.ok((await next.usage(containerId)).ok);
    }),
  );

  test(
    "a container removed externally is reported as lost",
    inDocker(async (lab) => {
      const spec = await start(lab, "sleep 60");
      await daemon.call("DELETE", `/containers/mesos-${spec.containerId}?force=1`);
      const termination = await within(10_000, lab.containerizer.wait(spec.containerId));
      // Docker reports the exit before it forgets the container, so either result is valid.
      assert.ok(["LOST", "EXITED"].includes(termination.kind), termination.kind);
    }),
  );

  test(
    "while the daemon is down launches are refused, and no container is lost",
    inDocker(async (lab) => {
      const count =
        "trap 'echo end; exit 6' TERM; i=0; while :; do echo line $i; i=$((i+1)); sleep 0.01; done";
      const spec = await start(lab, count);
      await until("it counts", () => output(spec, "stdout").includes("line 20\n"));
      await daemon.stop("SIGTERM");
      assert.match(
        await refusal(lab, specOf(lab, "true")),
        /^The Docker daemon at .* is not responding \((ECONNREFUSED|ENOENT)\); start Docker/,
      );
      await daemon.start();
      // It ended its containers, as it does without live-restore.
      const termination = await within(20_000, lab.containerizer.wait(spec.containerId));
      assert.deepEqual(termination, exits(6));
      const lines = output(spec, "stdout").trimEnd().split("\n");
      assert.equal(lines.pop(), "end");
      assert.deepEqual(
        lines,
        lines.map((_, index) => `line ${index}`),
      );
      assert.deepEqual((await run(lab, "exit 2")).termination, exits(2));
    }),
    60_000,
  );
});

/** The program starts listening shortly after it reports that it is up. */
async function retried(ask: () => Promise<Response>): Promise<string> {
  for (let tries = 0; ; tries++) {
    try {
      return await (await ask()).text();
    } catch (cause) {
      if (tries > 50) throw cause;
      await sleep(50);
    }
  }
}
