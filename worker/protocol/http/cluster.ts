/** The routes that operate a cluster. `contract.ts` explains the entries. */

import type { ProbeQuery, ProbeResult } from "../cloudflare/probe.ts";
import type {
  BlobCommit,
  MissingBlob,
  OfBlob,
  OfRole,
  OfTransfer,
  OfTransferPart,
  UnfinishedCommit,
} from "../files/blobs.ts";
import type { OutputStream } from "../files/task-output.ts";
import type { FleetList, FleetOrders, FleetSync } from "../fleets/fleets.ts";
import type * as link from "../link/messages.ts";
import type { AddedHook, HookAttempt, HookList, ListedHook } from "../records/hooks.ts";
import type * as rimrock from "../rimrock/operator.ts";
import type { Linked, VolumeLink } from "../services/volume-rename.ts";
import type { OfVolume, Uploaded, UploadPart, VolumeUsage } from "../services/volumes.ts";

/** The IDs of a task and its framework. */
export interface OfTask {
  readonly framework: string;
  readonly task: string;
}

export interface RunLogParameters {
  /** Default: stdout. */
  readonly stream?: OutputStream | undefined;
  /** From 1, which is the default. */
  readonly instance?: number | undefined;
  /** From 1. Default: the latest, whose number is in the header `Rimrock-Attempt`. */
  readonly attempt?: number | undefined;
  /** The name of one task of a group. Default: the first that is not a sidecar. */
  readonly task?: string | undefined;
  /** Skips this many bytes, counted from the oldest that log rotation has kept. */
  readonly offset?: number | undefined;
  /** Instead of `offset`: starts with the last lines, within the last 4 MiB. */
  readonly tail?: number | undefined;
  /** Streams new output until the attempt has ended. If the response breaks off, use `offset`. */
  readonly follow?: boolean | undefined;
}

export interface OutputParameters extends OfTask {
  readonly agent: string;
  readonly container?: string | undefined;
  /** Default: stdout. */
  readonly stream?: OutputStream | undefined;
}

export interface OfForward extends OfTask {
  /** The ID of the port forward. */
  readonly id: string;
  /** The number of the last frame that the client has received. Default: 0. */
  readonly received?: number | undefined;
}

export interface ClusterRoutes {
  /** Get this API's OpenAPI document */
  "GET /openapi.json": { response: Readonly<Record<string, unknown>> };
  /** Explain why a framework or a role is or is not offered resources */
  "GET /why": { query: rimrock.Why; response: rimrock.WhyAnswer };
  /** Same as `GET /why`, with the parameters in the request body */
  "POST /why": { body: rimrock.Why; response: rimrock.WhyAnswer };
  /** Simulate a change to quotas, weights, agents or tasks */
  "POST /what-if": { body: rimrock.WhatIf; response: rimrock.WhatIfAnswer };
  /** Get the allocation policy */
  "GET /policy": { response: rimrock.Policy };
  /** Set the allocation policy; the settings that are omitted are turned off */
  "PUT /policy": { body: rimrock.SetPolicy };
  /** List the priorities of roles */
  "GET /priorities": { response: rimrock.Priorities };
  /** Set the priorities of roles */
  "PUT /priorities": { body: rimrock.Priorities };
  /** List the preemptible roles and their notice periods */
  "GET /preemptible": { response: rimrock.PreemptibleRoles };
  /** Make roles preemptible; a role without `notice_seconds` stops being preemptible */
  "PUT /preemptible": { body: rimrock.PreemptibleRoles };
  /** Limit what each person's runs use in a role; no `limits` remove the limit */
  "PUT /person-limit": { body: rimrock.PersonLimit };
  /** Get the command of an active task */
  "GET /task-command": { query: OfTask; response: rimrock.TaskCommand };
  /** Get the stored end of a terminated task's stdout or stderr */
  "GET /task-output": { query: OutputParameters; file: "text/plain" };
  /** Get or follow a run's stdout or stderr, from its agent or else from the bucket */
  "GET /runs/:id/log": { query: RunLogParameters; file: "text/plain" };
  /** Kill a task of any framework */
  "POST /kill-task": { body: rimrock.KillTask };
  /** Move an agent's service instances to other agents, then stop its remaining tasks */
  "POST /drain-agent": { body: rimrock.SafeDrain };
  /** List the agents that are unreachable, stopped or unable to start tasks */
  "GET /unavailable-agents": { response: rimrock.UnavailableAgents };
  /** Get the agent's install script */
  "GET /agent/install": { file: "text/x-shellscript" };
  /** Download the agent */
  "GET /agent/rimrock-agent.mjs": { file: "text/javascript" };
  /** Get the status of an agent's upgrade */
  "GET /agent/:agent/upgrade": { response: link.UpgradeStatus };
  /** Start an agent's upgrade */
  "POST /agent/:agent/upgrade": { body: link.Upgrade; response: link.UpgradeStatus };
  /** Start forwarding a task's ports, given by number or name */
  "POST /agent/:agent/port-forward": { body: link.PortForwardStart; response: link.PortForward };
  /** Stream the frames of a port forward from the agent */
  "POST /agent/:agent/port-forward/receive": { query: OfForward; file: "application/recordio" };
  /** Send frames of a port forward to the agent */
  "POST /agent/:agent/port-forward/send": { query: OfForward; upload: "application/octet-stream" };
  /** Measure the disk space that a volume uses on its agent */
  "GET /volumes/usage": { query: OfVolume; response: VolumeUsage };
  /** Download a volume as a gzipped tar archive; `live` allows this while it is in use */
  "GET /volumes/archive": {
    query: OfVolume & { readonly live?: boolean | undefined };
    file: "application/gzip";
  };
  /** Replace a volume's content with a tar archive, sent whole or in parts */
  "PUT /volumes/archive": {
    query: OfVolume & UploadPart;
    upload: "application/octet-stream";
    response: Uploaded;
  };
  /** Replace a volume's content with hard links to the files of another on the same agent */
  "POST /volumes/link": { query: VolumeLink; response: Linked };
  /** Find which blobs (image layers and large files) a role lacks, and keep the others for a day */
  "POST /blobs/check": {
    query: OfRole;
    body: { readonly digests: readonly string[] };
    response: { readonly missing: readonly MissingBlob[] };
  };
  /** Store up to 8,000,000 bytes of a blob, gzipped; `part` is the digest of the body */
  "PUT /blobs/part": {
    query: OfBlob & { readonly part: string };
    upload: "application/octet-stream";
  };
  /** Verify a blob's parts, and make it available to agents; repeat until the response is empty */
  "POST /blobs/commit": { query: OfBlob; body: BlobCommit; response?: UnfinishedCommit };
  /** Delete the unused blobs of all roles, at most once an hour */
  "POST /blobs/prune": { query: OfRole; response: { readonly deleted: number } };
  /** Download a gzipped part of a blob for a backup; without `part`, a JSON list of its parts */
  "GET /blobs/content": {
    query: OfBlob & { readonly part?: string | undefined };
    file: "application/octet-stream";
  };
  /** Store up to 8,000,000 bytes of a transfer: temporary data for a framework's executors */
  "PUT /transfers": { query: OfTransferPart; upload: "application/octet-stream" };
  /** Download a part of a transfer */
  "GET /transfers": { query: OfTransferPart; file: "application/octet-stream" };
  /** Delete a part of a transfer; without `part`, all of its parts */
  "DELETE /transfers": { query: OfTransfer & { readonly part?: string | undefined } };
  /** List fleets, with each machine and the reason for its state */
  "GET /fleets": { response: FleetList };
  /** Report a runner's fleets, and get the machines that it must start and stop */
  "POST /fleets/sync": { body: FleetSync; response: FleetOrders };
  /** Pause a fleet: it starts no machines, but still stops idle ones */
  "POST /fleets/:name/pause": { response: undefined };
  /** Let a fleet start machines again */
  "POST /fleets/:name/resume": { response: undefined };
  /** Delete a fleet, once its machines have stopped; `force` forgets them instead */
  "DELETE /fleets/:name": { query: { readonly force?: boolean }; response: undefined };
  /** List webhooks */
  "GET /hooks": { response: HookList };
  /** Add a webhook */
  "POST /hooks": { body: rimrock.NewHook; response: AddedHook };
  /** Get a webhook */
  "GET /hooks/:name": { response: ListedHook };
  /** Remove a webhook */
  "DELETE /hooks/:name": { response: undefined };
  /** Enable a webhook; `skip` discards the events it missed, and `take_over` makes it yours */
  "POST /hooks/:name/enable": { query: { readonly skip?: boolean; readonly take_over?: boolean } };
  /** Disable a webhook */
  "POST /hooks/:name/disable": { response: undefined };
  /** Send a test message to a webhook */
  "POST /hooks/:name/test": { response: HookAttempt };
  /** List clusters */
  "GET /clusters": { response: rimrock.Clusters };
  /** Create a cluster */
  "POST /clusters": { body: rimrock.Cluster };
  /** Set a cluster's hostnames */
  "PUT /clusters": { body: rimrock.Cluster };
  /** Delete a cluster; `force` deletes it even if tasks are running */
  "DELETE /clusters/:name": { query: { readonly force?: boolean } };
  /** Take one measurement for `rimrock cluster check`; works only in its scratch cluster */
  "POST /probe": { query: ProbeQuery; response: ProbeResult };
  /** Download a backup; it includes secrets if the body has an encryption key and salt */
  "POST /export": { body: rimrock.Export; file: "application/x-ndjson" };
  /** Upload one line of a backup; only the last line's response has a body */
  "POST /import": { body: rimrock.Import; response?: rimrock.Census };
  /** Restore the cluster to a point in time, or undo the last restore */
  "POST /restore": { body: rimrock.Restore; response: rimrock.Census };
}
