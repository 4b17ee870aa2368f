/** The isolation mode: its commands, and what it means for a tenant's own framework. */
import { expect, test } from "vitest";
import { confinementOf } from "../../worker/protocol/tasks/isolation.ts";
import { decodeJson } from "../../worker/protocol/wire/json.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { FakeKeyboard } from "../sdk/cli/fake-cli.ts";
import { User } from "./user.ts";
import { infoOf, Lab, ROLE, registration, scalar } from "./walk/lab.ts";

const WARNING = "rimrock isolation set strict|trusted";

test("status and a new framework's token warn until a mode is chosen", async () => {
  const user = await User.admin();
  const warnings = async () => [
    (await user.run("status")).err.includes(WARNING),
    (await user.run("token create --kind framework --principal p")).err.includes(WARNING),
    (await user.run("token create --kind viewer --principal p")).err.includes(WARNING),
  ];
  expect(await user.json("isolation show")).toMatchObject({ mode: "trusted", is_set: false });
  expect(await warnings()).toEqual([true, true, false]);
  await user.json("isolation set trusted");
  expect(await warnings()).toEqual([false, false, false]);
  expect((await user.run("isolation set strict")).err).toContain("rimrock service restart");
});

test("new clusters start in the deployment's mode, and an import keeps the file's", async () => {
  const user = await User.admin(await TestDeployment.start({ isolation: "strict" }));
  await user.json("cluster create other");
  await user.json("cluster create lax --isolation trusted");
  const shown = (cluster: string) => user.json(`isolation show --cluster ${cluster}`);
  expect(await user.json("isolation show")).toMatchObject({ mode: "strict", is_set: true });
  expect([(await shown("other")).mode, (await shown("lax")).mode]).toEqual(["strict", "trusted"]);
  const earlier = await User.admin();
  await earlier.json(`cluster export ${user.home}/backup`);
  await user.json(`cluster import --cluster other ${user.home}/backup`);
  expect(await shown("other")).toMatchObject({ mode: "trusted", is_set: false });
});

test("the mode and its allow list are audited, per cluster, and kept by an export", async () => {
  const user = await User.admin();
  await user.json("cluster create other");
  await user.json("isolation set strict --allow /srv/a --allow /srv/b");
  await user.json("isolation allow /srv/a:ro /srv/c");
  await user.json("isolation disallow /srv/b");
  const setting = { mode: "strict", host_paths: ["/srv/a:ro", "/srv/c"] };
  expect(await user.json("isolation set strict")).toMatchObject(setting);
  expect(await user.json("isolation show --cluster other")).toMatchObject({ is_set: false });
  const { entries } = await user.site.json("/audit?limit=9");
  expect(entries.flatMap(({ changes = [] }) => changes)).toEqual(
    expect.arrayContaining([
      { subject: "cluster", field: "isolation", after: "strict" },
      { subject: "cluster", field: "host path /srv/b", before: "allowed" },
    ]),
  );
  await user.json(`cluster export ${user.home}/backup`);
  await user.json(`cluster import --cluster other ${user.home}/backup`);
  expect(await user.json("isolation show --cluster other")).toMatchObject(setting);
});

test.for([
  ["set lenient", "strict or trusted"],
  ["set strict --allow data", "absolute path"],
  ["set strict --allow /", "absolute path"],
  ["set strict --allow /srv/../etc", "absolute path"],
  ["set strict --allow /srv --allow /srv/a:ro", "already covered by '/srv'"],
  ["allow /srv", "set one first"],
])("isolation %s is refused", async ([line, message]) => {
  const user = await User.admin();
  expect(await user.refusal(`isolation ${line}`)).toContain(message);
  expect(await user.json("isolation show")).toMatchObject({ is_set: false });
});

test.for([
  ["\n", { mode: "strict", is_set: true }],
  ["n\n", { mode: "trusted", is_set: true }],
  ["", { is_set: false }],
] as const)(
  "cluster create proposes strict at a terminal, which answers %j",
  async ([input, setting]) => {
    const user = await User.admin();
    const window = { rows: 24, columns: 80 };
    const keyboard = Object.assign(new FakeKeyboard(), { isTerminal: true, window });
    expect((await user.run("cluster create blue", { input, keyboard })).err).toContain("[Y/n]");
    expect(await user.json("isolation show --cluster blue")).toMatchObject(setting);
  },
);

async function nextOffer({ site, framework }: Lab): Promise<void> {
  await site.clock.runUntil(site.clock.nowMs + 1_000);
  await site.settle(framework.next("OFFERS"));
}

/** Its agent is of an earlier release, until `upgrade`. */
async function strictLab() {
  const lab = await Lab.start();
  const body = { mode: "strict", allow: { host_paths: ["/srv/data", "/srv/models:ro"] } };
  await nextOffer(lab);
  await lab.json("/isolation", { method: "PUT", body });
  const upgrade = () => {
    lab.session.session_id = "upgraded";
    const body = {
      ...registration("upgraded", lab.session.agent_id),
      enforces_strict_isolation: true,
    };
    return lab.json("/agent-link/v1/register", { as: lab.tokens.agent, body });
  };
  return { lab, upgrade };
}

test("an agent that cannot enforce strict is offered to operators only, and why says so", async () => {
  const { lab, upgrade } = await strictLab();
  await lab.site.settle(lab.framework.next("RESCIND"));
  const reasons = async (query: string, as?: string) =>
    (await lab.json(`/why?${query}`, as ? { as } : {})).groups.map(({ reason }) => reason);
  const own = `framework=${lab.framework.frameworkId}`;
  expect(await reasons(own)).toEqual(["AGENT_NOT_STRICT"]);
  const any = `role=${ROLE}&resources=cpus:1`;
  expect(await reasons(any, lab.tokens.framework)).toEqual(["AGENT_NOT_STRICT"]);
  expect(await reasons(any)).toEqual(["AVAILABLE"]);
  const body = { tasks: [{ role: ROLE, resources: "cpus:0.1;mem:32", count: 1 }] };
  const placed = async (as: string) => (await lab.json("/what-if", { as, body })).tasks[0].placed;
  expect([await placed(lab.tokens.framework), await placed(lab.tokens.operator)]).toEqual([0, 1]);
  expect(await lab.json("/isolation")).toMatchObject({ unable_agents: ["host"] });
  await upgrade();
  await nextOffer(lab);
  expect(await reasons(own)).toEqual(["OFFERED"]);
});

const command = { value: "true" };
const root = { ...command, user: "root" };
const resources = [scalar("cpus", 0.1), scalar("mem", 32), scalar("disk", 1)];
const inMesos = (fields: object) => ({ command, container: { type: "MESOS", ...fields } });
const inDocker = (docker: object, more = {}) => ({
  command,
  container: { type: "DOCKER", docker: { image: "i", ...docker }, ...more },
});
const parameter = (key: string, value: string) => inDocker({ parameters: [{ key, value }] });
const volumes = (host_path: string) => ({
  volumes: [{ host_path, container_path: "v", mode: "RW" }],
});

const mountedAt = (...paths: string[]) => ({
  volumes: paths.map((container_path) => ({ host_path: "files", container_path, mode: "RW" })),
});

test("a tenant's framework cannot launch what strict isolation forbids", async () => {
  const { lab, upgrade } = await strictLab();
  await upgrade();
  const cases = [
    [{ command: root }, "running as root"],
    [{ executor: { executor_id: { value: "e" }, command: root, resources } }, "running as root"],
    [{ command, health_check: { type: "COMMAND", command: root } }, "running as root"],
    [inMesos(volumes("/etc")), "rimrock isolation allow /etc"],
    [inMesos(volumes("/srv/data/../../etc")), "the host path"],
    [inMesos(volumes("/srv/database")), "the host path"],
    [inMesos(volumes("/srv/models")), "writing to"],
    [inMesos({ linux_info: { effective_capabilities: { capabilities: ["CHOWN"] } } }), "CHOWN"],
    [inMesos({ linux_info: { share_pid_namespace: true } }), "PID namespace"],
    [inMesos({ linux_info: { ipc_mode: "SHARE_PARENT" } }), "IPC namespace"],
    [inMesos({ linux_info: { seccomp: { unconfined: true } } }), "seccomp"],
    [inMesos({ rlimit_info: { rlimits: [{ type: "RLMT_RTPRIO" }] } }), "RLMT_RTPRIO"],
    [inMesos(mountedAt("/usr/lib")), "'/usr/lib' without an image"],
    [inMesos(mountedAt("/srv/data/link")), "'/srv/data/link' without an image"],
    [inMesos(mountedAt("a", "./a/b")), "a volume mounted inside another volume"],
    [inDocker({ privileged: true }), "privileged"],
    [inDocker({ volume_driver: "local" }, volumes("name")), "named or external"],
    [inDocker({}, volumes("/srv/data/part")), "a subdirectory of the writable"],
    [parameter("volume", "/run:/run"), "'/run'"],
    [parameter("volume", "/srv/data:/v:rshared"), "only ro or rw"],
    ...[
      "cap-add=ALL",
      "pid=host",
      "ipc=host",
      "device=/dev/sda",
      "runtime=x",
      "log-driver=syslog",
    ].map((text) => [parameter(text.split("=")[0], text.split("=")[1]), `'${text}'`] as const),
  ] as const;
  const task_infos = cases.map(([task], at) => lab.task(`t${at}`, task));
  await lab.accept({ type: "LAUNCH", launch: { task_infos } });
  for (const [at, [, message]] of cases.entries()) {
    let { update } = await lab.site.settle(lab.framework.next("UPDATE"));
    while (update.status.task_id.value !== `t${at}`)
      ({ update } = await lab.site.settle(lab.framework.next("UPDATE")));
    expect(update.status).toMatchObject({
      state: "TASK_ERROR",
      reason: "REASON_TASK_UNAUTHORIZED",
      message: expect.stringContaining(message),
    });
  }
});

test.for([
  ["framework", { hostPaths: ["/srv/data", "/srv/models:ro"] }],
  ["operator", undefined],
] as const)(
  "the tasks and executors of a %s reach the agent confined to %j",
  async ([kind, to]) => {
    const { lab, upgrade } = await strictLab();
    await upgrade();
    const { frameworkId } = lab.framework;
    lab.tokens.framework = lab.tokens[kind];
    lab.framework = await lab.subscribe(lab.tokens[kind], infoOf("again", ROLE), frameworkId);
    const forged = to && {
      labels: { labels: [{ key: "rimrock.strict_isolation", value: "/etc" }] },
    };
    const custom = { executor_id: { value: "custom" }, command, resources, ...forged };
    await lab.launch("alone", { ...inMesos(volumes("/srv/data/part")), ...forged });
    await lab.launch("entrusted", { executor: custom });
    const framework_id = { value: frameworkId };
    const executor = { executor_id: { value: "group" }, type: "DEFAULT", framework_id, resources };
    const task_group = { tasks: [lab.task("member", { command, ...forged })] };
    await lab.accept({ type: "LAUNCH_GROUP", launch_group: { executor, task_group } });
    const body = { ...lab.session, poll_number: 1, acknowledged_command: 0 };
    const polled = await lab.json("/agent-link/v1/relay/relay-1/poll", {
      as: lab.tokens.agent,
      body,
    });
    const answer = decodeJson("rimrock.link.PollResponse", JSON.stringify(polled));
    const launches = (answer.ok ? (answer.value.commands ?? []) : []).flatMap(
      ({ run_task: one, run_task_group: group }) =>
        [one?.task, one?.task.executor, group?.executor, group?.task_group.tasks?.[0]].filter(
          Boolean,
        ),
    );
    expect(launches.slice(-5).map(confinementOf)).toEqual(Array(5).fill(to));
  },
);
