/**
 * Gives a service new volumes: creates and fills them, stops the writers, and attaches them. Until
 * that last step, an error or the death of this process leaves the service with its old volumes.
 */

import { VOLUME_CLAIM_PREFIX } from "../../protocol/claim-limits.ts";
import { agentLabel } from "../../protocol/ids.ts";
import type { Volume } from "../../protocol/services/volumes.ts";
import { sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { type Context, fail, failIfAborted, reasonOf } from "../operation.ts";
import { verified } from "./archive.ts";
import { hostOf } from "./names.ts";

const POLL_MS = 250;
const CREATE_POLLS = 120;
const CLAIM_POLLS = 40;
/** A pause lasts a minute. */
const RENEW_MS = 10_000;
const START_POLL_MS = 1_000;
const START_POLLS = 600;

export interface Filling {
  /** Empty and detached. Includes the shared volumes that must be on one agent with the others. */
  readonly volumes: readonly Volume[];
  readonly signal: AbortSignal;
  /** Returns the old volumes once no reachable task has them mounted. */
  stopWriters(): Promise<readonly Volume[]>;
}

export interface Replacement extends Filler {
  readonly service: string;
  /** An agent's id, or "auto". */
  readonly agent: string;
  /** The ID of an agent that "auto" must not choose. */
  readonly avoid?: string | undefined;
  readonly member?: number | undefined;
}

interface Filler {
  /** The one to replace, if the service has several with volumes of their own. */
  readonly instance?: string | undefined;
  fill(filling: Filling): Promise<void>;
  /** For a rename: what becomes of the old volume, which depends on what `fill` has found. */
  source?(): "delete" | "keep";
  /** Whether `fill` has copied the old volumes completely. */
  moved?(): boolean;
}

/** The result of a move or a restore. */
export interface Replaced {
  /** The volumes that are attached now. */
  readonly volumes: readonly Volume[];
  /** They are detached, and keep their data. */
  readonly replaced: readonly Volume[];
}

export async function replaceVolumes(
  context: Context,
  replacement: Replacement,
): Promise<Replaced> {
  const { service, agent, avoid, member } = replacement;
  const asked = await context.operator.volumes.create(service, {
    agent,
    avoid,
    member,
    temporary: true,
  });
  const done = await attachFilled(context, asked.volumes, replacement);
  const [old] = done.replaced;
  const undo =
    old && `; to undo that, stop the services and run: rimrock volume attach ${old.name}`;
  context.onProgress?.(`Attached the new volumes${undo ?? ""}`);
  await untilStarted(context, done.volumes);
  const [volumes, replaced] = await Promise.all([
    reread(context, done.volumes),
    reread(context, done.replaced),
  ]);
  return { volumes, replaced };
}

/** Deletes the temporary volumes `asked`, unless they get attached. */
export async function attachFilled(
  context: Context,
  asked: readonly Volume[],
  filler: Filler,
): Promise<Replaced> {
  const abort = new AbortController();
  const interrupt = (): void => abort.abort(new SchedulerError("ABORTED", "interrupted"));
  context.signal?.addEventListener("abort", interrupt);
  try {
    failIfAborted(context.signal);
    return await fillAndAttach(context, filler, asked, abort);
  } catch (cause) {
    const error = abort.signal.aborted ? abort.signal.reason : cause;
    await discard(context, asked, { isRename: filler.source !== undefined });
    throw error;
  } finally {
    abort.abort();
    context.signal?.removeEventListener("abort", interrupt);
  }
}

async function fillAndAttach(
  context: Context,
  { instance, fill, source, moved }: Filler,
  asked: readonly Volume[],
  abort: AbortController,
): Promise<Replaced> {
  const { volumes: api, clock } = context.operator;
  const { signal } = abort;
  const volumes = await untilCreated(context, asked, signal);
  const pending = volumes.find(({ state }) => state === "creating");
  if (pending)
    fail(
      `volume '${pending.path}' was not created. ${pending.why} Nothing was stopped. ` +
        "Choose another agent, or make room on this one.",
    );
  const id = volumes[0]?.id ?? "";
  const pause = async () => (await api.pause(id, { instance, signal })).volumes;
  const renew = async (): Promise<void> => {
    while (!signal.aborted) {
      await sleep(clock, RENEW_MS, signal);
      await pause().catch((cause) => {
        // The pause outlasts a short outage, and attaching fails if it has expired.
        if (!SchedulerError.is(cause) || cause.code !== "UNAVAILABLE") abort.abort(cause);
      });
    }
  };
  const stop = async (): Promise<readonly Volume[]> => {
    const old = (await pause()).filter(({ state }) => state !== "creating");
    void renew();
    if (old.length > 0) context.onProgress?.(`Stopping ${usersOf(old).join(", ")}`);
    return await untilUnused(context, old, signal);
  };
  let stopping: Promise<readonly Volume[]> | undefined;
  const stopWriters = () => (stopping ??= stop());
  await fill({ volumes, signal, stopWriters });
  const replaced = await stopWriters();
  signal.throwIfAborted();
  const attach = (more: { moved?: boolean | undefined }) =>
    api.attach(id, { instance, source: source?.(), ...more });
  const attached = await attach({ moved: source ? undefined : (moved?.() ?? false) }).catch(
    (cause: unknown) => {
      // An older control plane rejects the parameter, and treats every replaced volume as moved.
      if (!source && SchedulerError.is(cause) && cause.status === 400) return attach({});
      throw cause;
    },
  );
  return { ...attached, replaced };
}

/** Waits until no reachable task has the volumes mounted. */
export async function untilUnused(
  context: Context,
  volumes: readonly Volume[],
  signal: AbortSignal,
): Promise<readonly Volume[]> {
  let now = volumes;
  while (now.some(({ state, why }) => state === "in-use" && !why)) {
    await sleep(context.operator.clock, POLL_MS, signal);
    signal.throwIfAborted();
    now = await reread(context, now);
  }
  return now;
}

/** Some may still be in the state `creating`, after 30 s without room or a preemption for it. */
export async function untilCreated(
  context: Context,
  asked: readonly Volume[],
  signal?: AbortSignal,
): Promise<readonly Volume[]> {
  for (let polls = 1, last = CREATE_POLLS; ; polls++) {
    signal?.throwIfAborted();
    const volumes = await reread(context, asked);
    if (polls === last || volumes.every((it) => it.state !== "creating")) return volumes;
    if (polls % CLAIM_POLLS === 0 && (await isPreempting(context, volumes))) {
      if (last === CREATE_POLLS) context.onProgress?.("Waiting for preempted tasks to stop");
      last = polls + CREATE_POLLS;
    }
    await sleep(context.operator.clock, POLL_MS, signal);
  }
}

async function isPreempting({ operator }: Context, volumes: readonly Volume[]): Promise<boolean> {
  for (const id of new Set(volumes.map((it) => VOLUME_CLAIM_PREFIX + it.instance_id))) {
    // An older master has no claims.
    const found = await operator.allocation.claims({ id }).catch(() => undefined);
    if (found?.claims.some((it) => it.victim_count > 0)) return true;
  }
  return false;
}

/** Deleting the new volumes also ends the pause. */
async function discard(
  context: Context,
  asked: readonly Volume[],
  { isRename }: { isRename: boolean },
): Promise<void> {
  try {
    // Only the response to the last step may have been lost.
    const volumes = await reread(context, asked);
    if (volumes.some(({ state }) => state === "idle" || state === "in-use" || state === "kept"))
      return context.onWarning?.("The new volumes are attached. See: rimrock volume list");
    // After a rename they have the only copy of the data, and its last step may yet arrive.
    await context.operator.volumes.delete(
      volumes.map(({ id }) => id),
      { temporary: isRename || undefined },
    );
    context.onProgress?.("Deleted the new volumes; the old ones stay attached");
  } catch (cause) {
    context.onWarning?.(`Cannot delete the new volumes: ${reasonOf(cause)}`);
  }
}

export async function untilStarted(context: Context, volumes: readonly Volume[]): Promise<void> {
  const { services, clock } = context.operator;
  for (const id of usersOf(volumes)) {
    for (let polls = 1, said = ""; ; polls++) {
      const { counts, definition, instances, why = "" } = await services.get(id);
      // The service's other instances may be down for reasons of their own.
      const own = instances.find((it) => volumes.some((each) => each.instance_id === it.id));
      if (own?.state === "running" || own?.state === "stopped") break;
      if (definition.rimrock.step || counts.ready >= counts.wanted) break;
      if (polls === START_POLLS) fail(`${id} has its new volumes, but is not ready. ${why}`);
      if (why !== said) context.onProgress?.(`Starting ${id}: ${why}`);
      said = why;
      await sleep(clock, START_POLL_MS, context.signal);
      failIfAborted(context.signal);
    }
  }
}

/** The one of `others` that replaces `volume`, or that `volume` replaces. */
export function counterpartOf(volume: Volume, others: readonly Volume[]): Volume | undefined {
  return others.find((it) => it.path === volume.path && it.service === volume.service);
}

/** The data passes through this process, and is not stored here. */
export async function copyVolume(
  context: Context,
  { from, to, signal }: { from: Volume; to: Volume; signal: AbortSignal },
): Promise<void> {
  const { volumes } = context.operator;
  const [source, target] = [from, to].map((it) =>
    from.hostname === to.hostname ? agentLabel({ ...it, id: it.agent_id }) : hostOf(it),
  );
  context.onProgress?.(`Copying ${from.name} from ${source} to ${target}`);
  const archive = verified(await volumes.download(from.id, { signal }), from);
  const { warnings = [], incomplete } = await volumes.upload(to.id, archive, { signal });
  if (incomplete)
    fail(
      `the copy of ${from.name} on ${target} is incomplete, so it is not used. ${incomplete} ` +
        "Choose another agent, or accept the loss with 'rimrock volume download' and 'upload'.",
    );
  for (const warning of warnings) context.onWarning?.(warning);
}

function reread({ operator }: Context, volumes: readonly Volume[]): Promise<Volume[]> {
  return Promise.all(volumes.map(({ id }) => operator.volumes.get(id)));
}

function usersOf(volumes: readonly Volume[]): readonly string[] {
  return [...new Set(volumes.flatMap(({ service, shared_by }) => shared_by ?? service))];
}
