/**
 * The tokens that authenticate custom executors: JSON Web Tokens with Mesos' claims (`fid`, `eid`,
 * `cid`; api/executor-request.ts), signed with a key that never leaves the work directory. The
 * agent does not store tokens, and they stay valid when it restarts.
 */
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { formatDuration } from "../../../worker/std/duration.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { Launch } from "../../core/effect.ts";
import { hasOwnNetwork } from "../../core/networks.ts";
import { errnoOf } from "../../system/files.ts";
import { writeWholeFile } from "../../system/whole-file.ts";

/** Identifies the token's executor. */
export interface ExecutorClaims {
  readonly frameworkId: string;
  readonly executorId: string;
  readonly containerId: string;
}

const KEY_BYTES = 32;
const HEADER = encode({ alg: "HS256", typ: "JWT" });

export class ExecutorTokens {
  readonly #key: Buffer;

  /** `key`: as `readExecutorKey` gave it. */
  constructor(key: Buffer) {
    this.#key = key;
  }

  tokenOf({ frameworkId, executorId, containerId }: ExecutorClaims): string {
    const claims = encode({ fid: frameworkId, eid: executorId, cid: containerId });
    const signed = `${HEADER}.${claims}`;
    return `${signed}.${this.#sign(signed).toString("base64url")}`;
  }

  /** Undefined: this agent did not sign the token. */
  read(token: string): ExecutorClaims | undefined {
    const [header, claims, signature, more] = token.split(".");
    if (header === undefined || claims === undefined || signature === undefined) return undefined;
    const expected = this.#sign(`${header}.${claims}`);
    const given = Buffer.from(signature, "base64url");
    const isSigned = given.length === expected.length && timingSafeEqual(given, expected);
    // Only `tokenOf` signs, so a signed payload has its shape.
    if (!isSigned || more !== undefined) return undefined;
    const { fid, eid, cid } = JSON.parse(Buffer.from(claims, "base64url").toString("utf8"));
    return { frameworkId: fid, executorId: eid, containerId: cid };
  }

  #sign(text: string): Buffer {
    return createHmac("sha256", this.#key).update(text).digest();
  }
}

/** The key of this work directory; made with the first start. The error is a sentence. */
export function readExecutorKey(metaDirectory: string): Result<Buffer, string> {
  const path = join(metaDirectory, "executor-key");
  try {
    const key = readOrMake(path);
    chmodSync(path, 0o600);
    if (key.length === KEY_BYTES) return ok(key);
    return err(
      `${path} is not a ${KEY_BYTES}-byte key; delete the file, and the agent will generate a new key`,
    );
  } catch (cause) {
    return err(`cannot use the signing key for executor tokens, ${path}: ${errnoOf(cause)}`);
  }
}

function readOrMake(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (cause) {
    if (errnoOf(cause) !== "ENOENT") throw cause;
  }
  const key = randomBytes(KEY_BYTES);
  writeWholeFile(path, key);
  return key;
}

function encode(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

export interface ExecutorApiPlace {
  /** The address on which the agent's API listens for executors, like 127.0.0.1:5051. */
  readonly endpoint: string;
  readonly tokens: ExecutorTokens;
}

/** Empty unless the launch is for a custom executor. The error is a sentence. */
export function executorEnvironment(
  { endpoint, tokens }: ExecutorApiPlace,
  { containerId, framework, task, custom }: Launch,
): Result<Readonly<Record<string, string>>, string> {
  if (custom === undefined) return ok({});
  if (hasOwnNetwork(task.container) && endpoint.startsWith("127.")) {
    const what = `the executor's container has its own network, from which the agent's API at`;
    const way =
      "start the agent with --listen set to an address that the container can reach, or use network HOST";
    return err(`${what} ${endpoint} cannot be reached; ${way}`);
  }
  const frameworkId = framework.id?.value ?? "";
  // The task that represents an executor has the executor's id.
  const executorId = task.task_id.value;
  return ok({
    MESOS_AGENT_ENDPOINT: endpoint,
    MESOS_EXECUTOR_AUTHENTICATION_TOKEN: tokens.tokenOf({ frameworkId, executorId, containerId }),
    MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD: formatDuration(custom.shutdownGraceMs),
    LIBPROCESS_PORT: "0",
    // Half of the reregistration timeout, so an executor that waits this long is still in time.
    ...(framework.checkpoint === true && {
      MESOS_SUBSCRIPTION_BACKOFF_MAX: formatDuration(custom.reregistrationMs / 2),
    }),
  });
}
