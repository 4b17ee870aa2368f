/** What credentials cost a call, and what gets through without the right ones. */
import { readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { nextCommands } from "../../agent/deploy/next-commands.ts";
import { walk } from "../access/walk.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { endEverything, startCluster } from "../e2e/harness.ts";
import { type Benchmark, type Figure, type Measured, median } from "./figure.ts";

const OPERATOR = { kind: "operator", principal: "ops" };
const PASSWORDS = { credentials: [{ principal: "p", secret: "s" }] };
const CALL = { type: "GET_WEIGHTS" };
const [WARM_UP, ROUNDS, CALLS] = [5, 10, 100];

export const auth: Benchmark = {
  name: "auth",
  async measure(): Promise<readonly Measured[]> {
    const measured = [...(await extraTime()), await extraCalls()];
    for (const [caller, { outcomes, through }] of Object.entries(await walk())) {
      measured.push(
        atMost(0, "calls", `of ${outcomes.length} calls, got through for ${caller}`, [
          through.length,
        ]),
      );
    }
    const typed = ["npm run deploy", ...nextCommands("")];
    return [
      ...measured,
      atMost(4, "commands", "from `npm run deploy` to a first task", [typed.length]),
    ];
  },
};

function atMost(most: number, unit: Figure["unit"], name: string, samples: number[]): Measured {
  return { figure: { name, unit, budget: { atMost: most } }, samples };
}

/** Calls to an open and a closed cluster alternate, so that both meet the same machine. */
async function extraTime(): Promise<readonly Measured[]> {
  const agent = new Agent({ keepAlive: true });
  const post = (url: string, body: object, Authorization = ""): Promise<string> =>
    new Promise((resolve, reject) => {
      const headers = {
        "Content-Type": "application/json",
        ...(Authorization && { Authorization }),
      };
      request(url, { method: "POST", agent, headers }, (answer) => {
        text(answer).then(answer.statusCode === 200 ? resolve : reject, reject);
      })
        .on("error", reject)
        .end(JSON.stringify(body));
    });
  const timed = async (url: string, authorization?: string): Promise<number> => {
    const startMs = performance.now();
    await post(`${url}/api/v1`, CALL, authorization);
    return performance.now() - startMs;
  };
  try {
    const open = await startCluster({ agents: 0 });
    const { url, dataDir } = await startCluster({ agents: 0, env: { RIMROCK_OPEN: "no" } });
    const admin = `Bearer ${readFileSync(join(dataDir, "admin-token"), "utf8").trim()}`;
    await post(`${url}/credentials`, PASSWORDS, admin);
    const { token } = JSON.parse(await post(`${url}/tokens`, OPERATOR, admin));
    const measured: Measured[] = [];
    for (const [form, authorization] of [
      ["token", `Bearer ${token}`],
      ["password", `Basic ${btoa("p:s")}`],
    ]) {
      const samples: number[] = [];
      for (let round = 0; round < WARM_UP + ROUNDS; round++) {
        const extra: number[] = [];
        for (let n = 0; n < CALLS; n++)
          extra.push((await timed(url, authorization)) - (await timed(open.url)));
        if (round >= WARM_UP) samples.push(1_000 * median(extra));
      }
      measured.push({
        figure: { name: `a call with a ${form}, beyond one on an open cluster`, unit: "us" },
        samples,
      });
    }
    return measured;
  } finally {
    agent.destroy();
    await endEverything();
  }
}

async function extraCalls(): Promise<Measured> {
  const site = await TestDeployment.start();
  await site.json("/credentials", { body: PASSWORDS });
  // Each RPC is noted twice: its arguments and its result.
  const calls = (): number => site.rpcs.length / 2 + site.directoryCalls;
  const samples: number[] = [];
  for (const as of [(await site.token(OPERATOR)).token, ["p", "s"] as const]) {
    await site.json("/api/v1", { as, body: CALL });
    const before = calls();
    await site.json("/api/v1", { as, body: CALL });
    samples.push(calls() - before - 1);
  }
  return atMost(0, "calls", "object calls beyond the one that does the work", samples);
}
