/** The launcher inside the tasks of a real agent. */
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { withConfinement } from "../../../worker/protocol/tasks/isolation.ts";
import { startImageRegistry } from "../../support/image-registry.ts";
import { requirement } from "../../support/require.ts";
import { busyboxLayer } from "../containerizer/images/image-lab.ts";
import { endMasters, joined } from "../host/agent-lab.ts";
import { cleanUp, startAgent } from "../host/agent-process.ts";
import { startGang } from "./gang.ts";

let lab: Awaited<ReturnType<typeof joined>>;
afterAll(async () => {
  await endMasters();
  await cleanUp();
});

describe("with plain processes", () => {
  beforeAll(async () => {
    lab = await joined();
  });

  test("only member 0 runs the command, and reaches the others' sandboxes", async () => {
    const remote = `'echo $RIMROCK_MEMBER_INDEX; cat > got; echo oops >&2; exit 7'`;
    const command = `touch ran; cat $RIMROCK_HOSTFILE $PBS_NODEFILE; echo hi | $RIMROCK_RSH member-1 ${remote}`;
    const gang = await startGang(lab, command);
    const { state, message, stdout, stderr } = await gang.end();
    expect([state, message]).toEqual(["TASK_FAILED", expect.stringMatching(/\b7\b/)]);
    expect(stdout).toBe(
      "127.0.0.1 slots=2\nmember-1 slots=2\n127.0.0.1\n127.0.0.1\nmember-1\nmember-1\n1\n",
    );
    expect(stderr).toBe("oops\n");
    expect(gang.read(1, "got")).toBe("hi\n");
    expect(existsSync(join(gang.sandboxOf(1), "ran"))).toBe(false);
  });

  test("a daemon on member 0 that ends just after the command is not reported as lost", async () => {
    const daemon = `'touch up; until test -e down; do sleep 0.02; done; sleep 0.1; echo bye'`;
    const wait = "until test -e up; do sleep 0.02; done; touch down";
    const gang = await startGang(lab, `$RIMROCK_RSH -n 127.0.0.1 ${daemon} & ${wait}`);
    expect(await gang.end()).toMatchObject({ state: "TASK_FINISHED", stdout: "bye\n", stderr: "" });
  });

  test("the secret is in no variable, argument or state of the agent", async () => {
    const look = "env; cat /proc/$PPID/cmdline";
    const gang = await startGang(lab, `${look}; $RIMROCK_RSH -n member-1 '${look}'`);
    const { state, stdout } = await gang.end();
    expect([state, stdout]).toEqual(["TASK_FINISHED", expect.stringContaining("INDEX=1")]);
    const path = join(gang.sandboxOf(1), ".rimrock/launcher.json");
    const plan = readFileSync(path);
    const { body } = await lab.master.call({ type: "GET_STATE" });
    expect(stdout + body).not.toContain(gang.secret);
    expect(body).not.toContain(plan.toString("base64"));
    const read_file = { path, offset: 0n };
    expect((await lab.master.call({ type: "READ_FILE", read_file })).status).toBeGreaterThan(399);
  });

  test("member 0 names a member that does not listen in time, and runs nothing", async () => {
    const env = { RIMROCK_LAUNCHER_WAIT_SECONDS: "0.2" };
    const gang = await startGang(lab, "echo ran", { launched: 1, env });
    expect(await gang.end()).toMatchObject({
      state: "TASK_FAILED",
      stdout: "",
      stderr: expect.stringContaining(
        `cannot reach member 1 at 127.0.0.1:${gang.members[1]?.port} (connection refused) after 0.2 s`,
      ),
    });
  });

  test("a host outside the gang is rejected", async () => {
    const gang = await startGang(lab, "$RIMROCK_RSH member-1 true; echo $?", { size: 1 });
    expect(await gang.end()).toMatchObject({
      stdout: "255\n",
      stderr: expect.stringContaining("'member-1' is not a member of this gang"),
    });
  });

  test("another release's copy is deleted once the recovered members have ended", async () => {
    lab = await joined();
    const { master, agent, args, workDirectory } = lab;
    const gang = await startGang(lab, "until test -e stop; do sleep 0.05; done", { size: 1 });
    await master.state(gang.idOf(0), "TASK_RUNNING");
    const folder = join(workDirectory, "launcher");
    const [own] = readdirSync(folder);
    mkdirSync(join(folder, "old"));
    agent.child.kill("SIGKILL");
    await agent.ended;
    await startAgent(args);
    await master.until("the agent is back", () => master.registrations[1]);
    expect(readdirSync(folder).sort()).toEqual([own, "old"]);
    mkdirSync(join(gang.sandboxOf(0), "stop"));
    await master.until("it is deleted", () => !existsSync(join(folder, "old")) || undefined);
    expect(readdirSync(folder)).toEqual([own]);
  });
});

const docker = requirement("docker");
describe.skipIf(docker.missing)(docker.title("with cgroups and strict isolation"), () => {
  const strict = withConfinement({}, { hostPaths: [] });
  const command = "$RIMROCK_RSH -n member-1 'echo $RIMROCK_MEMBER_INDEX; id -un; touch made'";
  beforeAll(async () => {
    lab = await joined("--containerizer", "cgroups");
  });

  test("a remote command has the member's user and cgroup", async () => {
    const compare = "$RIMROCK_RSH -n member-1 'cmp /proc/self/cgroup /proc/$PPID/cgroup'";
    const gang = await startGang(lab, `${command} && ${compare}`, { task: strict });
    expect(await gang.end()).toMatchObject({ state: "TASK_FINISHED", stdout: "1\nnobody\n" });
    expect(gang.read(1, "made")).toBe("");
  });

  test("an image needs neither Node nor a C library", async () => {
    const registry = await startImageRegistry();
    try {
      const config = { Env: ["PATH=/bin"], User: "app", WorkingDir: "/mnt/mesos/sandbox" };
      registry.push("public/app:1", { layers: [busyboxLayer()], config });
      const image = { type: "DOCKER", docker: { name: `${registry.host}/public/app:1` } } as const;
      const task = { ...strict, container: { type: "MESOS", mesos: { image } } } as const;
      const gang = await startGang(lab, command, { task });
      expect(await gang.end()).toMatchObject({ state: "TASK_FINISHED", stdout: "1\napp\n" });
      expect(gang.read(1, "made")).toBe("");
    } finally {
      await registry.close();
    }
  });
});
