/** Rules for an agent under systemd, in the order they are tested. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type { Machine } from "./guest.ts";

export interface Rule {
  readonly rule: string;
  /** Starts at 1. The second boot ends in a power cut, the first and third in a shutdown. */
  readonly inBoot: 1 | 2 | 3 | 4;
  readonly check: (machine: Machine) => Promise<void>;
}

const UNIT = "rimrock-agent.service";
const SCOPE = "rimrock-tasks.scope";
const IN_SCOPE = /^0::\/rimrock\.slice\/rimrock-tasks\.scope\/tasks\/[0-9a-f]{8}-/;
const runNumbers = new Map<string, bigint>();
const CONFIG = "/etc/rimrock/agent.json";

/** Its process id on the machine: its own shell would see another. */
async function runWaiting(
  { master, until, sh }: Machine,
  taskId: string,
  more: Partial<mesos.TaskInfo> = {},
): Promise<number> {
  runNumbers.set(taskId, master.run(taskId, `exec sleep ${SECONDS_OF[taskId]}`, more));
  await until(`${taskId} runs`, () => statusOf(master, taskId, "TASK_RUNNING"));
  const find = `pgrep -x -f 'sleep ${SECONDS_OF[taskId]}'`;
  // The task is running, and its shell is about to exec the command.
  return Number(await sh(`for try in $(seq 300); do ${find} && break; sleep 0.1; done`));
}

/** Identifies a task among the machine's processes. */
const SECONDS_OF: Readonly<Record<string, number>> = {
  long: 100_001,
  cut: 100_002,
  last: 100_003,
  spare: 100_005,
};

function statusOf(
  { updates }: Machine["master"],
  taskId: string,
  state: mesos.TaskState,
): mesos.TaskStatus | undefined {
  const statuses = updates.map(({ status }) => status);
  return statuses.find((status) => status.task_id.value === taskId && status.state === state);
}

function read(path: string): string | undefined {
  return existsSync(path) ? readFileSync(path, "utf8") : undefined;
}

async function mainPid({ sh }: Machine): Promise<string> {
  return (await sh(`systemctl show -P MainPID ${UNIT}`)).trim();
}

/** The task `long` survives whatever `restart` does to the agent, and no update is repeated. */
async function survives(machine: Machine, restart: () => Promise<unknown>): Promise<void> {
  const { master, sh, until } = machine;
  const pid = await sh("pgrep -x -f 'sleep 100001'");
  const agent = await mainPid(machine);
  const registrations = master.registrations.length;
  await restart();
  const again = await until("it registers again", () => master.registrations[registrations]);
  assert.notEqual(await mainPid(machine), agent);
  const known = again.tasks?.find(({ task }) => task.task_id.value === "long");
  assert.equal(known?.task.state, "TASK_RUNNING");
  assert.equal(await sh("pgrep -x -f 'sleep 100001'"), pid);
  assert.deepEqual(master.statesOf("long"), ["TASK_STARTING", "TASK_RUNNING"]);
}

/** Does what `rimrock agent upgrade` does, and returns the agent's last answer. */
async function upgrade({ master }: Machine, start: link.Upgrade): Promise<link.UpgradeStatus> {
  // An emulated machine may need longer than the default to start an agent.
  await master.call({ type: "UNKNOWN" }, { upgrade: { start: { ...start, timeout_ms: 180_000 } } });
  for (let tries = 0; tries < 200; tries++) {
    await sleep(1_000);
    // A call is lost if the agent restarts.
    const asked = master.call({ type: "UNKNOWN" }, { upgrade: {}, timeoutMs: 2_000 });
    const status = await asked.then(
      ({ body }) => JSON.parse(body),
      () => undefined,
    );
    if (status !== undefined && status.upgrading_to === undefined) return status;
  }
  assert.fail("the upgrade does not end");
}

/** A new master must not reuse numbers that the agent has seen. */
function countOn(master: Machine["master"], from: number): void {
  for (let number = 0; number < from; number++) master.send({ type: "UNKNOWN" });
}

export const rules: readonly Rule[] = [
  {
    rule: "the install script downloads Node, puts the agent under systemd, and it joins",
    inBoot: 1,
    check: async ({ sh, install, until, master }) => {
      const said = await install("--name rack1-07 --attributes 'rack:r1' --router 127.0.0.1:8081");
      assert.match(said, /install Node.js as \/opt\/rimrock\/node/);
      assert.equal(await sh("command -v node || true"), "");
      assert.match(said, /follow the agent's log with: journalctl -fu rimrock-agent.service/);
      const registered = await until("it registers", () => master.registrations[0]);
      assert.equal(registered.agent_info.hostname, "rack1-07");
      const state = await sh(`systemctl is-active ${UNIT}; systemctl is-enabled ${UNIT}`);
      assert.equal(state, "active\nenabled\n");
    },
  },
  {
    rule: "rimrock-agent check reads the configuration, and names the missing packages",
    inBoot: 1,
    check: async ({ sh }) => {
      const said = await sh("rimrock-agent check");
      assert.match(said, /^ok +containerizer cgroups/m);
      assert.match(said, /run: apt-get update && apt-get install zstd /);
      assert.match(
        said,
        /run: apt-get update && apt-get install containernetworking-plugins iptables/,
      );
    },
  },
  {
    rule: "systemd finds nothing wrong with the unit",
    inBoot: 1,
    check: async ({ sh }) => {
      assert.equal(await sh(`systemd-analyze verify /etc/systemd/system/${UNIT}`), "");
    },
  },
  {
    rule: "a task runs in a cgroup of its own, and systemd leaves it there",
    inBoot: 1,
    check: async (machine) => {
      const pid = await runWaiting(machine, "long");
      const cgroup = read(`/proc/${pid}/cgroup`) ?? "";
      assert.match(cgroup, IN_SCOPE);
      await machine.sh("systemctl daemon-reload");
      assert.equal(read(`/proc/${pid}/cgroup`), cgroup);
      assert.match(read(`/sys/fs/cgroup${cgroup.slice(3).trim()}/../pids.max`) ?? "", /^\d+/);
      assert.equal(await machine.sh("cd /sys/fs/cgroup; echo rimrock*"), "rimrock.slice\n");
      assert.equal(read("/sys/fs/cgroup/rimrock.slice/cpu.weight"), "200\n");
    },
  },
  {
    rule: "a task on spare CPUs runs in an idle slice, survives a restart, and leaves no cgroup",
    inBoot: 1,
    check: async (machine) => {
      const { master, sh, until } = machine;
      const slice = "/sys/fs/cgroup/rimrockspare.slice";
      assert.ok(master.registrations[0]?.features?.includes("spare_cpus"));
      assert.equal(existsSync(slice), false);
      const cpus = { name: "cpus", type: "SCALAR", scalar: { value: 1 }, revocable: {} } as const;
      const pid = await runWaiting(machine, "spare", { resources: [cpus] });
      const cgroup = read(`/proc/${pid}/cgroup`) ?? "";
      assert.match(cgroup, /^0::\/rimrockspare\.slice\/rimrock-spare\.scope\/tasks\//);
      await survives(machine, () => sh(`systemctl daemon-reload; systemctl restart ${UNIT}`));
      assert.equal(read(`/proc/${pid}/cgroup`), cgroup);
      assert.equal(read(`${slice}/cpu.idle`), "1\n");
      const kill_task = {
        framework_id: { value: "f1" },
        task_id: { value: "spare" },
        run_number: runNumbers.get("spare") ?? 0n,
        kill_policy: { grace_period: { nanoseconds: 0n } },
      };
      master.send({ type: "KILL_TASK", kill_task });
      await until("its end", () => statusOf(master, "spare", "TASK_KILLED"));
      await until("no scope", () => !existsSync(`${slice}/rimrock-spare.scope`) || undefined);
    },
  },
  {
    rule: "after kill -9 systemd starts the agent again, and its tasks ran on",
    inBoot: 1,
    check: async (machine) => {
      await survives(machine, async () => machine.sh(`kill -9 ${await mainPid(machine)}`));
    },
  },
  {
    rule: "systemctl restart leaves the tasks and the gateway process running",
    inBoot: 1,
    check: async (machine) => {
      // A process that is still starting does not count.
      const serves = `journalctl -u ${UNIT} | grep -q "now serves URLs"`;
      await machine.sh(`timeout 300 sh -c 'until ${serves}; do sleep 2; done'`);
      const gateway = "pgrep -f '[r]imrock-gateway' && curl -sS -o /dev/null 127.0.0.1:8081";
      const pid = await machine.sh(gateway);
      await survives(machine, () => machine.sh(`systemctl restart ${UNIT}`));
      await survives(machine, () =>
        machine.sh(`systemctl stop ${UNIT} && ${gateway} && systemctl start ${UNIT}`),
      );
      assert.equal(await machine.sh(gateway), pid);
    },
  },
  {
    rule: "the install script run again upgrades: tasks run on, the configuration stays",
    inBoot: 1,
    check: async (machine) => {
      const config = read(CONFIG);
      machine.deploy();
      await survives(machine, async () => {
        assert.match(await machine.install(""), /agent.json is unchanged/);
      });
      assert.equal(read(CONFIG), config);
      assert.equal(read("/opt/rimrock/rimrock-agent.mjs"), read("/guest/rimrock-agent.mjs"));
    },
  },
  {
    rule: "an upgrade to a release that crashes on trial goes back, and tasks run on",
    inBoot: 1,
    check: (machine) =>
      survives(machine, async () => {
        const sha256 = machine.deploy("process.exit(3);");
        const status = await upgrade(machine, { sha256, trial_ms: 60_000 });
        assert.equal(status.failure, "the new agent exited with status 3");
        assert.notEqual(status.sha256, sha256);
      }),
  },
  {
    rule: "an upgrade to a good release installs it, and tasks run on with its folder read-only",
    inBoot: 1,
    check: (machine) =>
      survives(machine, async () => {
        const sha256 = machine.deploy();
        assert.deepEqual(await upgrade(machine, { sha256, trial_ms: 0 }), { sha256 });
        const mounts = await machine.sh("cat /proc/$(pgrep -x -f 'sleep 100001')/mountinfo");
        assert.match(mounts, / \/opt\/rimrock ro,/);
      }),
  },
  {
    rule: "an agent that was stopped for a while finds its tasks, and reports those that ended",
    inBoot: 1,
    check: async (machine) => {
      const { sh, master, until } = machine;
      master.run("short", "sleep 3; exit 7");
      await until("it runs", () => statusOf(master, "short", "TASK_RUNNING"));
      await survives(machine, async () => {
        await sh(`systemctl stop ${UNIT}; sleep 4`);
        assert.equal(await sh(`systemctl is-active ${UNIT} || true`), "inactive\n");
        await sh(`systemctl start ${UNIT}`);
      });
      const ended = await until("its end", () => statusOf(master, "short", "TASK_FAILED"));
      assert.equal(ended.message, "Command exited with status 7");
    },
  },
  {
    rule: "after a reboot the agent comes back by itself and reports what ended its task",
    inBoot: 2,
    check: async (machine) => {
      const { master, until } = machine;
      await until("it registers", () => master.registrations[0]);
      const ended = await until("its end", () => statusOf(master, "long", "TASK_FAILED"));
      const log = await machine.sh("journalctl -b -1 -o cat _PID=1");
      assert.match(
        log,
        /Stopped rimrock-agent.*Stopping rimrock-tasks.*Stopped rimrock-tasks.*Stopped target network-online.*Stopped target local-fs/s,
      );
      assert.match(ended.message ?? "", /^Command terminated with signal (Terminated|Killed)/);
      countOn(master, 1_000);
      await runWaiting(machine, "cut");
    },
  },
  {
    rule: "after a power cut the agent recovers from its disk, and reports its task lost",
    inBoot: 3,
    check: async ({ master, until }) => {
      await until("it registers", () => master.registrations[0]);
      const ended = await until("its end", () => statusOf(master, "cut", "TASK_FAILED"));
      assert.equal(ended.reason, "REASON_EXECUTOR_TERMINATED");
      assert.match(ended.message ?? "", /machine was restarted/);
      assert.deepEqual(master.statesOf("long"), []);
      countOn(master, 2_000);
    },
  },
  {
    rule: "--uninstall ends the tasks, stops the agent and leaves the work directory alone",
    inBoot: 3,
    check: async (machine) => {
      const { master, sh } = machine;
      await runWaiting(machine, "last");
      const said = await machine.install("--uninstall");
      assert.equal(await sh("pgrep -x -f 'sleep 100003' || true"), "");
      assert.equal(master.statesOf("last").at(-1), "TASK_FAILED", said);
      assert.equal(master.registrations.length, 1);
      assert.match(await sh(`systemctl status ${UNIT} || true`), /could not be found/);
      for (const path of ["/opt/rimrock", "/etc/rimrock", "/usr/local/bin/rimrock-agent"]) {
        assert.equal(existsSync(path), false, path);
      }
      assert.equal(existsSync("/var/lib/rimrock-agent/meta"), true);
      assert.equal(await sh(`systemctl is-active ${SCOPE} || true`), "inactive\n");
    },
  },
  {
    rule: "an agent of ab29c742 upgrades itself, and its task runs on in the former cgroup",
    inBoot: 4,
    check: async (machine) => {
      const { sh, install, until, master } = machine;
      await sh("rm -r /var/lib/rimrock-agent; cp /guest/ab29c742.mjs /guest/rimrock-agent.mjs");
      await install("--node /guest/node");
      await until("it registers", () => master.registrations[0]);
      const pid = await runWaiting(machine, "long");
      await survives(machine, async () => {
        const sha256 = machine.deploy();
        assert.deepEqual(await upgrade(machine, { sha256, trial_ms: 0 }), { sha256 });
      });
      assert.match(read(`/proc/${pid}/cgroup`) ?? "", /^0::\/rimrock\//);
      assert.match(read(`/proc/${await runWaiting(machine, "cut")}/cgroup`) ?? "", IN_SCOPE);
    },
  },
  {
    rule: "that task survives the installer too, is measured, and a kill removes the former cgroup",
    inBoot: 4,
    check: async (machine) => {
      const { sh, until, master } = machine;
      await survives(machine, () => machine.install(""));
      const { body } = await master.call({ type: "GET_CONTAINERS" });
      assert.equal(body.match(/"processes":1\b/g)?.length, 2, body);
      const ids = { framework_id: { value: "f1" }, task_id: { value: "long" } };
      master.send({
        type: "KILL_TASK",
        kill_task: { ...ids, run_number: runNumbers.get("long") ?? 0n },
      });
      await until("its end", () => statusOf(master, "long", "TASK_KILLED"));
      await sh("timeout 30 sh -c 'while [ -e /sys/fs/cgroup/rimrock ]; do sleep 0.2; done'");
    },
  },
  {
    rule: "stopping the scope stops the tasks, and the agent gets a new one",
    inBoot: 4,
    check: async (machine) => {
      const { sh, until, master } = machine;
      await sh(`systemctl stop ${SCOPE}`);
      // Whether it starts or fails, it must not get in the way of the new scope.
      master.run("early", "exec sleep 100004");
      await until("its end", () => statusOf(master, "cut", "TASK_FAILED"));
      await sh(
        `timeout 30 sh -c 'until grep -q . /sys/fs/cgroup/*/${SCOPE}/holder/cgroup.procs; do sleep 0.2; done'`,
      );
      await runWaiting(machine, "last");
      assert.match(await sh(`systemctl status ${SCOPE}`), /sleep 100003/);
    },
  },
];
