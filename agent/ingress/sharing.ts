/** Runs the exchange of certificates while this agent has a Caddy that is one of several. */

import { readFileSync } from "node:fs";
import { INGRESS_SERVICE, SHARING } from "../../worker/protocol/agents/router.ts";
import { dnsLabelOf } from "../../worker/protocol/services/endpoints.ts";
import { taskInfo } from "../core/facts.ts";
import type { Input } from "../core/input.ts";
import type { RunRow } from "../core/rows.ts";
import type { AgentState } from "../core/state.ts";
import { volumesOfTask } from "../core/volumes.ts";
import { type EndpointCopy, UNKNOWN } from "../endpoints/copy.ts";
import { outputFolder } from "../host/sandbox.ts";
import { secretFilesOf } from "../host/secrets/secret-files.ts";
import { volumePath } from "../host/volumes/volumes.ts";
import { CertificateExchange, type Peer } from "./exchange.ts";

/** Not less: the ETags of Caddy 2.6 have whole seconds. */
const EVERY_MS = 1_000;
export const TASK_PREFIX = `${INGRESS_SERVICE.slice(1)}.`;

interface Parts {
  readonly state: AgentState;
  readonly endpoints: EndpointCopy;
  readonly work: { readonly path: string };
  readonly router?: object;
  submit(input: Input): void;
}

export function shareCertificates(parts: Parts): void {
  const { state, router, submit } = parts;
  if (router === undefined) return;
  let current: { key: string; exchange: CertificateExchange | undefined } | undefined;
  const round = async (run: RunRow): Promise<readonly string[] | undefined> => {
    const key = `${run.containerId} ${run.pid}`;
    if (current?.key !== key) current = { key, exchange: exchangeOf(parts, run) };
    return await current.exchange?.run(peersOf(parts), Date.now());
  };
  const timer = setTimeout(async () => {
    const run = [...state.run.values()].find(
      ({ taskId, stage }) => taskId.startsWith(TASK_PREFIX) && stage.state === "RUNNING",
    );
    if (run === undefined) current = undefined;
    else {
      const warnings = await round(run).catch((cause) => [`Cannot share certificates: ${cause}`]);
      const warning = warnings?.join(" ");
      if (warning !== undefined && warning !== (run.warning ?? ""))
        submit({
          type: "REACHABILITY",
          containerId: run.containerId,
          why: run.unreachable,
          warning,
        });
    }
    timer.refresh();
  }, EVERY_MS).unref();
}

/** Anyone can give a task that name, but the master decides who may use the secret. */
function exchangeOf({ state, work }: Parts, run: RunRow): CertificateExchange | undefined {
  const task = taskInfo(state, run);
  const mount = task.container?.volumes?.find(
    ({ source }) => source?.secret?.reference?.name === SHARING.secret,
  );
  const file = secretFilesOf(work.path, { containerId: run.containerId, task }).find(
    ({ containerPath }) => containerPath === mount?.container_path,
  );
  const [volume] = volumesOfTask(task).map((it) => volumePath(work.path, it));
  if (file === undefined || !volume?.ok) return undefined;
  const variable = (name: string): string | undefined =>
    task.command?.environment?.variables?.find((it) => it.name === name)?.value;
  return new CertificateExchange({
    sandbox: outputFolder(work.path, run),
    volume: volume.value,
    secret: readFileSync(file.path),
    email: variable(SHARING.emailVariable) ?? "",
    directory: variable(SHARING.directoryVariable),
    peerPort: 80,
  });
}

function peersOf({ state, endpoints }: Parts): readonly Peer[] {
  const service = endpoints.find(dnsLabelOf(INGRESS_SERVICE), ({ id }) => id === INGRESS_SERVICE);
  if (service === undefined || service === UNKNOWN) return [];
  return service.instances.filter(({ hostname }) => hostname !== state.facts.agentInfo.hostname);
}
