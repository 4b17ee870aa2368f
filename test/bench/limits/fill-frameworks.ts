/** Teams that send ordinary requests to the built-in frameworks until they are refused. */
import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import type { Holdings } from "../../../worker/api/totals.ts";
import type { State as Jobs } from "../../../worker/frameworks/jobs/core/state.ts";
import type { State as Runs } from "../../../worker/frameworks/runs/core/state.ts";
import type { State as Services } from "../../../worker/frameworks/services/core/state.ts";
import { assert } from "../../../worker/std/assert.ts";
import { times } from "../../frameworks/limits/teams.ts";
import { startCluster } from "../../frameworks/support/cluster.ts";
import { type Stored, writeDisk } from "./disk-file.ts";

const TEAMS = 4;

/** False if a limit refuses the request. */
type Send = (path: string, body: unknown) => Promise<boolean>;

async function filled<State>(
  name: BuiltInName,
  { file, agents }: { readonly file: string; readonly agents: number },
  phases: readonly ((send: Send, team: string) => Promise<void>)[],
): Promise<State> {
  let latest: unknown;
  const cluster = await startCluster({
    agents: Array(agents).fill({ resources: "cpus:64;mem:262144;ports:[31000-32000]" }),
    secure: true,
    observeFramework: () => (state) => () => {
      latest = state;
    },
  });
  for (const phase of phases) {
    for (const principal of times(TEAMS, (at) => `team-${at}`)) {
      const token = await cluster.token({ kind: "framework", principal });
      await phase(async (path, body) => {
        const { status, text } = await cluster.request("POST", path, body, { token });
        assert(status < 300 || text.includes("Limit reached"), text);
        await cluster.advance(name === "services" ? 20_000 : 10);
        return status < 300;
      }, principal);
    }
  }
  await cluster.advance(60_000);
  const texts = cluster.plane.texts(name);
  const entriesOf = (space: string) =>
    texts
      .keys(space, { limit: Infinity })
      .map((key): Stored<string> => [space, key, texts.get(space, key) ?? ""]);
  writeDisk(file, texts.spaces().flatMap(entriesOf));
  return latest as State;
}

/** Sends batches of falling sizes, each size until it is refused. Returns how many were taken. */
async function inBatches(
  sizes: readonly number[],
  send: (numbers: number[]) => Promise<boolean>,
): Promise<number> {
  let taken = 0;
  for (const size of sizes) while (await send(times(size, (at) => taken + at))) taken += size;
  return taken;
}

function variables(count: number, tag: string): Record<string, string> {
  return Object.fromEntries(times(count, (at) => [`${tag}_${at}`, `v${at}`]));
}

/** All instances run. Short variables, which cost the most memory for their size, fill the rest. */
export async function fillServices(file: string): Promise<Holdings> {
  const app = (team: string, at: number, env: object = { LOG_LEVEL: "info" }) => ({
    id: `/${team}-project-${at}/web`,
    cmd: "exec ./server --port $PORT0",
    instances: 2,
    cpus: 0.1,
    env,
    healthChecks: [{ path: "/health" }],
  });
  const state = await filled<Services>("services", { file, agents: 60 }, [
    async (send, team) => {
      await inBatches([500, 20], (numbers) =>
        send(
          "/services",
          numbers.map((at) => app(team, at)),
        ),
      );
    },
    async (send, team) => {
      const padded = (at: number) => app(team, at, variables(2_000, `T${team.at(-1)}_${at}`));
      await inBatches([1], (numbers) => send("/services", numbers.map(padded)));
    },
  ]);
  assert(
    state.instances.rows().every(({ launch }) => launch),
    "all instances run",
  );
  return state.index.usage.holdings;
}

/** Without agents, each run waits for an offer, with its job's needs and its own parameter. */
export async function fillJobs(file: string): Promise<Holdings> {
  const state = await filled<Jobs>("jobs", { file, agents: 0 }, [
    async (send, team) => {
      const job = (at: number) => ({
        name: `${team}-report-${at}`,
        cmd: "./report",
        overlap: "allow",
        parameters: { TEXT: { default: "" } },
      });
      await send("/jobs", times(1_000, job));
      await send(
        "/jobs",
        times(1_000, (at) => job(1_000 + at)),
      );
      await send(
        "/jobs",
        times(500, (at) => job(2_000 + at)),
      );
      await inBatches([1], ([at = 0]) =>
        send(`/jobs/run?name=${job(at % 2_500).name}`, {
          parameters: { TEXT: String(at).padEnd(1_020) },
        }),
      );
    },
  ]);
  return state.usage.holdings;
}

export async function fillRuns(file: string): Promise<Holdings> {
  const state = await filled<Runs>("runs", { file, agents: 60 }, [
    async (send) => {
      await inBatches([1], () => send("/runs", { command: "./work", cpus: 0.1, instances: 2 }));
    },
  ]);
  assert(
    state.instances.rows().every(({ launch }) => launch),
    "all instances run",
  );
  return state.live;
}
