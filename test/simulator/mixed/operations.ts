/** The player's operations that return what the user is shown. */
import { slurmCommands as commands } from "../../../agent/cli/commands/slurm/slurm.ts";
import { deferred } from "../../../agent/system/waiting.ts";
import { runInProcess } from "../../../agent/testing/command-line.ts";
import type { TestCluster } from "../../../agent/testing/index.ts";
import { planRetirement } from "../../../worker/sdk/agent-operations/retire.ts";
import { FORCED, serviceOf } from "./definitions.ts";
import type { Moment } from "./moment.ts";
import type { Plan, Work } from "./scenario.ts";

export async function deploy(cluster: TestCluster, work: Work, now: Moment): Promise<Plan> {
  const { services } = cluster.operator;
  const { plan } = await cluster.wait(services.deploy(serviceOf(work, now), FORCED));
  if (work.kind === "pool") await cluster.wait(services.demand(`/${work.name}`, now.wanted(work)));
  const texts = plan.services.flatMap((it) => [it.summary, it.misfit?.why, it.warnings]);
  return { services: { [work.name]: texts.join(" ") } };
}

/** Plans and begins the moment's last action. */
export async function drainAsPlanned(
  cluster: TestCluster,
  now: Moment,
  live: ReadonlyMap<string, { id: string }>,
) {
  const { machine, deadline, lasts, retires } = now.actions.at(-1);
  const [agent, { operator }] = [cluster.agent(machine), cluster];
  const { services } = await cluster.wait(operator.services.drainPlan([agent.id]));
  const plan: Plan = {
    services: Object.fromEntries(services.map((it) => [it.id.slice(1), it.message])),
  };
  // Simulated agents cannot copy volumes.
  if (retires && !now.all("submit").some(({ volume }) => volume)) {
    const options = { agent: agent.id, deadlineMs: deadline * 1_000 };
    const { steps, check, run } = await cluster.wait(planRetirement(operator, options));
    const nameOf = (text, id) => [...live].find(([, it]) => it.id === id)?.[0] ?? text;
    plan.steps = steps.join("\n").replace(/run ([\w-]+)/g, nameOf);
    try {
      check();
      void run()
        .then(() => "retired", String)
        .then((outcome) => Object.assign(plan, { outcome }));
      return { plan, retires };
    } catch (error) {
      if (!/cannot move/.test(error.message)) throw error;
      plan.outcome = error.message;
    }
  }
  await cluster.wait(agent.drain({ deadline: `${deadline}s`, duration: `${lasts}s` }));
  return { plan, retires: false };
}

/** A canary or one-off task needs a running service. `sbatch` rejects what could never start. */
export function canSubmit(now: Moment, work: Work): boolean {
  const isAway = now.actions.some((it) => it.machine && now.at < it.at + it.lasts + 30);
  // A reservation may leave no machine whole.
  const isWhole = now.fixed.length > 0 && !now.all("submit").some(({ volume }) => volume);
  if (work.slurm) return !isAway && isWhole && now.allowance(work) === Infinity;
  const service = now.works.find(({ name }) => name === work.of);
  const ready = now.running.filter((it) => it.name === work.of && it.start < now.at - 30);
  return !isAway && ready.length === service?.instances;
}

/** Returns the run's ID and size. */
export async function sbatch(cluster: TestCluster, { name, role, slurm }: Work) {
  const { master, transport, ...timing } = cluster.connection;
  const argv = `slurm exec -- sbatch --parsable -J ${name} -A ${role} ${slurm} --wrap x`.split(" ");
  // The command loads its code in real time, during which no virtual time may pass.
  const { promise: hasSent, resolve } = deferred();
  const send = (request, signal) => {
    resolve();
    return transport.send(request, signal);
  };
  await cluster.advance("0s");
  const ended = runInProcess(argv, { master, transport: { send }, timing, input: "", commands });
  await Promise.race([hasSent, ended]);
  const { exitCode, stdout, stderr } = await cluster.wait(ended);
  if (exitCode !== 0) throw new Error(stderr);
  const { id, definition } = await cluster.wait(cluster.operator.runs.get(stdout.trim()));
  return { id, cpus: definition.cpus, mem: definition.mem, gpus: definition.gpus };
}

export async function rolledBackIn(cluster: TestCluster, now: Moment): Promise<string[]> {
  const names = [];
  for (const work of now.works.filter(({ waitsFor }) => waitsFor)) {
    const { definition } = await cluster.wait(cluster.operator.services.get(`/${work.name}`));
    if (definition.cmd !== serviceOf(work, now).command) names.push(work.name);
  }
  return names;
}
