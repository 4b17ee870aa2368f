/** Every call and endpoint, for every kind of caller. A new row needs a request in `walk/`. */
import { expect, test } from "vitest";
import { defined } from "../../worker/std/assert.ts";
import { Lab } from "./walk/lab.ts";
import { type Step, stepsOf } from "./walk/steps.ts";
import { callers, type Outcome, take, walkAs } from "./walk.ts";

const TIMEOUT_MS = 120_000;

function actionOf({ permission }: Step): string | undefined {
  if (!("action" in permission)) return undefined;
  return typeof permission.action === "string" ? permission.action : permission.action.type;
}

const lineOf = ({ step, status }: Outcome): string => `${step.name} ${status}`;

/** The actions that a caller may take on what is not its own. */
const ACTIONS: Readonly<Record<string, readonly string[]>> = {
  "an agent": ["READ_ENDPOINTS"],
  "a join token": ["JOIN"],
  "a fleet's runner": ["SYNC_FLEETS"],
  "a framework of another principal": ["GET_ENDPOINT_WITH_PATH", "READ_ENDPOINTS"],
  "an operator whom the access lists deny everything": ["GET_ENDPOINT_WITH_PATH", "READ_ENDPOINTS"],
  "a viewer": [
    "ACCESS_MESOS_LOG",
    "ACCESS_SANDBOX",
    "GET_ENDPOINT_WITH_PATH",
    "READ_ENDPOINTS",
    "READ_REGISTRY",
    "VIEW_FLAGS",
  ],
};

test.each(Object.entries(callers))(
  "nothing gets through for %s",
  async (name, caller) => {
    const { through, outcomes } = await walkAs(caller);
    const shown = outcomes.filter(({ step }) => through.includes(step.name));
    expect(shown.map((outcome) => `${lineOf(outcome)} ${outcome.text.slice(0, 200)}`)).toEqual([]);
    const taken = outcomes.flatMap(({ step, isRefused }) => (!isRefused && actionOf(step)) || []);
    expect([...new Set(taken)].sort()).toEqual(ACTIONS[name] ?? []);
    for (const { step, status, text } of outcomes) {
      const denied = /not authorized to (\w+)/.exec(text)?.[1];
      const action = actionOf(step);
      // The agent finds the container to be a nested one.
      if (denied && action)
        expect([action, action.replace("STANDALONE", "NESTED")], step.name).toContain(denied);
      if (step.permission.kind === "VIEW" && ACTIONS[name]?.includes("GET_ENDPOINT_WITH_PATH")) {
        const unknownTask = { "GET /task-command": 400, "GET /series/task": 404 }[step.name];
        const usual = step.name === "GET /volumes/usage" ? 404 : 200; // The lab has no volume.
        expect(status, step.name).toBe((name !== "a viewer" && unknownTask) || usual);
      }
    }
  },
  TIMEOUT_MS,
);

function rightful({ tokens, site }: Lab, step: Step): string {
  if (actionOf(step) === "ADMINISTER") return site.admin;
  if (actionOf(step) === "JOIN") return tokens.join;
  if (step.name.includes("/agent-link/") || actionOf(step) === "REGISTER_AGENT")
    return tokens.agent;
  const isOwn = step.name.startsWith("scheduler") || step.permission.kind === "CONTAINER";
  return isOwn ? tokens.framework : tokens.operator;
}

test(
  "the same requests get through for their rightful callers",
  async () => {
    let lab = await Lab.start();
    const outcomes: Outcome[] = [];
    for (const at of stepsOf(lab).keys()) {
      const step = defined(stepsOf(lab)[at], "every lab has the same steps");
      if (step.kind === "NOT_SERVED") continue;
      if (step.isBuiltIn) await lab.addDefinitions();
      if (step.name.includes(" /fleets")) await lab.addFleet();
      const outcome = await take(lab, step, rightful(lab, step));
      outcomes.push(outcome);
      if (outcome.hasChanged) lab = await Lab.start();
    }
    // These need a secret that the walk lacks: a key, a signature, or the id of an open call.
    expect(outcomes.filter(({ isRefused }) => isRefused).map(lineOf)).toEqual([
      "POST /front-door/v1/hang-up 404",
      "GET /front-door/v1/unseen 404",
      "POST /agent-link/v1/token 401",
      "POST /agent-link/v1/relay/relay-1/call-reply 410",
      "POST /agent-link/v1/relay/relay-1/call-input 410",
      "POST /session/refresh 404",
      "POST /session/token 401",
      "GET /session/begin 404",
      "GET /session/callback 401",
      // No service of the lab has a volume.
      "GET /volumes/usage 404",
      "GET /volumes/archive 404",
      "PUT /volumes/archive 404",
      "POST /volumes/link 404",
    ]);
    // All other filtered reads have something to hide. `sight.test.ts` covers the master's here.
    const blank = outcomes.filter(
      ({ step, reveals }) => step.permission.kind === "VIEW" && !reveals,
    );
    expect(blank.map(({ step }) => step.name)).toEqual([
      // It lists only budgets with running tasks; `budgets.test.ts` covers what it hides.
      "GET /budgets",
      "GET /maintenance/schedule",
      "GET /maintenance/status",
      "GET /unavailable-agents",
      // Nothing has ended in the lab; `records/history/contract.ts` covers these two.
      "GET /history/tasks",
      "GET /history/operations",
      // Sums contain no names; `records/usage/routes.test.ts` covers what these two hide.
      "GET /series/resources",
      "GET /series/tasks",
      // The lab has no volume; `frameworks/api/volumes.slow.test.ts` covers these two.
      "GET /volumes/usage",
      "GET /volumes",
      "GET /isolation",
      "operator GET_MAINTENANCE_STATUS",
      "operator GET_MAINTENANCE_SCHEDULE",
      "agent GET_AGENT",
      "agent GET_OPERATIONS",
      "agent GET_RESOURCE_PROVIDERS",
    ]);
  },
  TIMEOUT_MS,
);

test(
  "no id, session or stream of one cluster is known in another",
  async () => {
    const lab = await Lab.start();
    await lab.json("/clusters", { body: { name: "twin" } });
    const twin = await Lab.start(lab.site, "/c/twin");
    const ids = [
      lab.session.agent_id.value,
      lab.framework.frameworkId,
      lab.framework.id,
      "/tokens/",
    ];
    const steps = stepsOf(lab).filter(({ asked }) =>
      ids.some((id) => JSON.stringify(asked).includes(id)),
    );
    expect(steps.length).toBeGreaterThan(70);
    for (const step of steps.filter(({ kind }) => kind !== "STREAM")) {
      const { status, reveals, hasChanged } = await take(
        lab,
        step,
        rightful(twin, step),
        twin.prefix,
      );
      expect([status >= 400, reveals, hasChanged], step.name).toEqual([true, false, false]);
    }
    const sent = {
      ...twin.schedulerCall("REVIVE"),
      headers: { "Mesos-Stream-Id": lab.framework.id },
    };
    await expect(twin.json("/api/v1/scheduler", sent)).rejects.toThrow(/^400/);
    // As in Mesos, an unknown id makes a new framework. It has nothing of its namesake's.
    await twin.subscribe(twin.tokens.operator, { name: "n", user: "u" }, lab.framework.frameworkId);
    const path = `/frameworks?framework_id=${lab.framework.frameworkId}`;
    expect((await twin.json(path)).frameworks).toMatchObject([{ name: "n", tasks: [] }]);
    expect((await lab.json(path)).frameworks).toMatchObject([{ connected: true, tasks: [{}] }]);
  },
  TIMEOUT_MS,
);
