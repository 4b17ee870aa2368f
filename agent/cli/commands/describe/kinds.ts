/** The kinds of objects that `describe` and `why` find by name, and how each kind is listed. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import type { ListedJob } from "../../../../worker/protocol/jobs/answers.ts";
import { claimRef } from "../../../../worker/protocol/records/claims.ts";
import type {
  ListedService,
  ServiceInstance,
} from "../../../../worker/protocol/services/answers.ts";
import { instanceName, isNamed } from "../../../../worker/protocol/services/instance-name.ts";
import type { Volume } from "../../../../worker/protocol/services/volumes.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import { agentFault, agentWord } from "../../../../worker/sdk/views/agent.ts";
import { runStateText } from "../../../../worker/sdk/views/run.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { knownAgents } from "../../toolkit/lookup/known-agents.ts";
import { runsNamed } from "../../toolkit/lookup/named-runs.ts";
import { aliasesOf } from "../../toolkit/lookup/task-aliases.ts";
import { candidatesFor } from "../../toolkit/lookup/task-lookup.ts";
import { longName } from "../../toolkit/tasks/task-place.ts";
import { allInstances } from "../service/list.ts";

export interface Candidate {
  /** Names only this object among those of its kind. */
  readonly id: string;
  /** Other names. An earlier list takes precedence within the kind. */
  readonly names?: readonly (readonly string[])[];
  readonly state?: string;
  /** If people see another word than the `state` of `--json`. */
  readonly word?: string;
  /** What is wrong with an agent that still accepts tasks. */
  readonly fault?: string;
  /** It has finished or is gone, so a live object of the same name takes precedence. */
  readonly isPast?: boolean;
}

/** With a word, it may leave out the objects that cannot have that name. Newest first. */
type Lister = (operator: Operator, word?: string) => Promise<readonly Candidate[]>;

const CLAIMS_SEARCHED = 10_000;

export const KINDS = {
  service: async (operator, text) =>
    (await servicesOf(operator, text)).map(({ id, state }) => ({
      ...pathNames(id),
      state,
      word: stateWord(state),
    })),
  group: async (operator, text) => {
    const groups = (await servicesOf(operator, text)).flatMap(({ id }) =>
      [...id.matchAll(/(?!^)\//g)].map(({ index }) => id.slice(0, index)),
    );
    return [...new Set(groups)].map(pathNames);
  },
  instance: async (operator, word = "") =>
    (await instancesNamed(operator, word)).map(({ service, instance }) => ({
      id: `${service}/${instanceName(instance)}`,
      names: [[word]],
      state: instance.state,
      word: stateWord(instance.state),
    })),
  deployment: async ({ services }, word = "") =>
    /^[\da-f]{8}-[\da-f-]{27}$/.test(word) ? [await services.deployment(word)] : [],
  job: async ({ jobs }, text) => {
    const all = await allPages<"jobs", ListedJob>("jobs", (page) => jobs.list({ text, ...page }));
    return all.map(({ name, state }) => ({ id: name, state, word: stateWord(state) }));
  },
  run: async (operator, word) =>
    (await runsNamed(operator, word)).map((it) => {
      const { id, name, number, state, ended } = it;
      const names = [[name], number ? [`${number}`] : []];
      return { id, names, state, word: runStateText(it), isPast: ended !== undefined };
    }),
  task: async (operator, word = "") => {
    const { all, alias } = await candidatesFor(operator, word);
    return all.toReversed().map((task) => {
      const { task_id, framework_id, name, state } = task;
      const aliases = aliasesOf(task);
      const ids = [task_id.value, `${framework_id.value}/${task_id.value}`];
      const names = [ids, [name], aliases.includes(alias) ? [word] : []];
      return { id: longName(task), names, state, isPast: isTerminal(state) };
    });
  },
  agent: async (operator) =>
    (await knownAgents(operator)).map(({ id, hostname, state, why, off, attributes }) => {
      const fault = agentFault(hostname, attributes);
      const word = agentWord({ state, obstacle: why, off }).toUpperCase();
      return {
        id,
        names: [[shortId(id)], [hostname]],
        state,
        word,
        fault,
        isPast: state === "GONE",
      };
    }),
  framework: async (operator) => {
    const { get_frameworks: found = {} } = await operator.ask({ type: "GET_FRAMEWORKS" });
    const { frameworks = [], completed_frameworks = [] } = found;
    return [...frameworks, ...completed_frameworks.toReversed()].map((framework, at) => {
      const { id: { value: id } = { value: "" }, name } = framework.framework_info;
      const isPast = at >= frameworks.length;
      const state = isPast ? "removed" : framework.connected ? "connected" : "disconnected";
      return { id, names: [[shortId(id)], [name]], state, isPast };
    });
  },
  role: async (operator) => {
    const { get_roles } = await operator.ask({ type: "GET_ROLES" });
    return (get_roles?.roles ?? []).map(({ name }) => ({ id: name }));
  },
  volume: async ({ volumes }) => {
    const all = await allPages<"volumes", Volume>("volumes", (page) => volumes.list(page));
    return all.map(({ id, name, path, state }) => ({ id: name, names: [[id], [path]], state }));
  },
  secret: async ({ secrets }) =>
    ((await secrets.list()).secrets ?? []).map(({ name }) => ({ id: name })),
  hook: async ({ hooks }) => (await hooks.list()).hooks.map(({ name }) => ({ id: name })),
  claim: async ({ allocation }) =>
    (await allocation.claims({ limit: CLAIMS_SEARCHED })).claims.map((claim) => {
      const { id, name, framework, status } = claim;
      // "service /shop/web" is also "/shop/web", "shop/web" and "web".
      const subject = pathNames(name.slice(name.indexOf(" ") + 1));
      const runName = name.replace(/^run (.+)-[\da-f]{8}$/, "$1");
      const names = [
        [id, `${framework.name}/${id}`],
        [name, subject.id],
        ...(subject.names ?? []),
        [runName],
      ];
      return { id: claimRef(claim), names, state: status.toLowerCase() };
    }),
} as const satisfies Readonly<Record<string, Lister>>;

export type Kind = keyof typeof KINDS;

export function isKind(word: string): word is Kind {
  return Object.hasOwn(KINDS, word);
}

export function servicesOf(
  { services }: Operator,
  text?: string,
): Promise<readonly ListedService[]> {
  return allPages("services", (page) => services.list({ text, ...page }));
}

/** "/shop/web" is also "shop/web" and "web". */
function pathNames(id: string): Candidate {
  return { id, names: [[id.replace(/^\//, "")], [id.slice(id.lastIndexOf("/") + 1)]] };
}

/** The number of services whose instances are searched for a short name. */
const SERVICES_SEARCHED = 20;

/**
 * Finds SERVICE/INSTANCE. A short name alone is searched only in services with pending instances,
 * because a launched instance's name is also a name of its task.
 */
export async function instancesNamed(
  operator: Operator,
  word: string,
): Promise<readonly { readonly service: string; readonly instance: ServiceInstance }[]> {
  const [, path, name] = /^(?:\/?(.+)\/|(?=.{8}$))(\d+|[\da-f]{8})$/.exec(word) ?? [];
  if (name === undefined) return [];
  const services = (await servicesOf(operator, path)).filter(({ id, counts }) =>
    path === undefined ? counts.waiting > 0 : id === `/${path}`,
  );
  const found = services.slice(0, SERVICES_SEARCHED).map(async ({ id: service }) => {
    const instances = await allInstances({ operator }, service);
    return instances.filter((it) => isNamed(it, name)).map((instance) => ({ service, instance }));
  });
  return (await Promise.all(found)).flat();
}
