/** The schemas of the fields that apps, pods and groups share. */

import * as v from "valibot";
import { checkHeaderMistake } from "../../../protocol/services/http-rules.ts";
import { checkRole } from "../../../resources/roles.ts";
import { isExactlyOne } from "../../task/refusal.ts";
import {
  amount,
  duration,
  fields,
  flag,
  listOf,
  mapOf,
  megabytes,
  oneOf,
  seconds,
  spelled,
  text,
  whole,
} from "../../task/schema.ts";
import { name, word } from "../../task/task-schema.ts";
import { backupSchema } from "./backup.ts";
import { hostsSchema } from "./hosts.ts";
import { segmentsOf } from "./ids.ts";
import { poolSchema } from "./pool.ts";
import { networkEntries } from "./private-network.ts";

/** A task's id has 255 bytes, and also holds a UUID, a container's name and a count. */
export const ID_LENGTH = 180;
export const INSTANCES_MAX = 100_000;

const PART = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?$/;
const RESERVED = ["restart", "tasks", "versions", ".", ".."];

function isSegment(segment: string): boolean {
  return segment === "." || segment === ".." || segment.split(".").every((part) => PART.test(part));
}

const idPath = v.pipe(
  text,
  v.maxLength(ID_LENGTH, `must not be longer than ${ID_LENGTH} characters`),
  v.check(
    (path) => segmentsOf(path).every(isSegment),
    `must fully match regular expression '${PART.source}' in each part between slashes and dots: ` +
      `use only lowercase letters, digits and hyphens, with no hyphen at the start or end`,
  ),
);

export const id = v.pipe(
  idPath,
  v.check(
    (path) => !RESERVED.includes(segmentsOf(path).at(-1) ?? ""),
    `must not end with any of the following reserved keywords: ${RESERVED.join(", ")}`,
  ),
);

export const dependencies = listOf(idPath);
export const instances = whole(0, INSTANCES_MAX);

export const role = v.pipe(
  text,
  v.check(
    (given) => checkRole(given) === undefined,
    ({ input }) => `A team name ${checkRole(input)}`,
  ),
);

export const executorResources = fields({
  cpus: v.optional(amount(0.1), 0.1),
  mem: v.optional(megabytes(amount(32)), 32),
  disk: v.optional(megabytes(amount(10)), 10),
});

export const upgradeStrategy = fields({
  minimumHealthCapacity: v.optional(amount(0, 1)),
  maximumOverCapacity: v.optional(amount(0, 1)),
});

const unreachableTimes = v.pipe(
  fields({
    inactiveAfterSeconds: v.optional(seconds, 0),
    expungeAfterSeconds: v.optional(seconds, 0),
  }),
  v.check(
    (times) => times.inactiveAfterSeconds <= times.expungeAfterSeconds,
    "inactiveAfterSeconds must be less or equal to expungeAfterSeconds",
  ),
);

export const unreachableStrategy = v.lazy((given) =>
  typeof given === "string" ? oneOf("disabled") : unreachableTimes,
);

export const killSelection = oneOf("YOUNGEST_FIRST", "OLDEST_FIRST");

const setOptions = v.pipe(
  v.unknown(),
  v.transform((given) => (given === true ? {} : given)),
  fields({
    replaceAfterSeconds: v.optional(duration(amount(0))),
    waitSeconds: v.optional(duration(amount(0))),
  }),
);

const checkHeaders = v.pipe(
  mapOf(spelled(text)),
  v.maxEntries(16, "must not have more than 16 entries"),
  v.rawCheck(({ dataset, addIssue }) => {
    for (const [header, value] of dataset.typed ? Object.entries(dataset.value) : []) {
      const message = checkHeaderMistake(header, value);
      if (message !== undefined) return addIssue({ message });
    }
  }),
);

export const script = v.pipe(word, v.nonEmpty("must not be empty"));

const dependency = fields({
  condition: oneOf("started", "healthy", "completed"),
  required: v.optional(flag),
  restart: v.optional(flag),
});

const checkRules = fields({
  retries: v.optional(whole(1)),
  startIntervalSeconds: v.optional(seconds),
  quiet: v.optional(flag),
});

export const rimrock = fields({
  deadlineSeconds: v.optional(duration(amount(0))),
  autoDeadline: v.optional(flag),
  rollBack: v.optional(flag),
  canaries: v.optional(instances),
  drainSeconds: v.optional(duration(amount(0))),
  proofSeconds: v.optional(duration(amount(0))),
  crashLimit: v.optional(whole(0)),
  whenFull: v.optional(oneOf("stop-first", "borrow", "wait")),
  everyAgent: v.optional(flag),
  step: v.optional(flag),
  restart: v.optional(oneOf("always", "on-failure", "no")),
  maxRestarts: v.optional(whole(1)),
  dependsOn: v.optional(mapOf(dependency)),
  before: v.optional(script),
  backup: v.optional(backupSchema),
  keep: v.optional(whole(0)),
  keepVolumes: v.optional(flag),
  placement: v.optional(oneOf("spread", "pack")),
  offline: v.optional(oneOf("always", "crash", "never")),
  set: v.optional(setOptions),
  pool: v.optional(poolSchema(id, INSTANCES_MAX)),
  hosts: v.optional(hostsSchema),
  plainEnvironment: v.optional(flag),
  confidential: v.optional(flag),
  ...networkEntries,
  checkHeaders: v.optional(checkHeaders),
  checkRules: v.optional(checkRules),
  portVariable: v.optional(oneOf("container", "host")),
});

export const command = v.pipe(
  fields({
    shell: v.optional(script),
    argv: v.optional(
      v.pipe(
        listOf(word),
        v.check(([first]) => Boolean(first), "must not be empty"),
      ),
    ),
  }),
  v.check(({ shell, argv }) => isExactlyOne(shell, argv), "must have either shell or argv"),
);

/** The default of `delaySeconds` depends on the dialect. */
const checkTimes = {
  intervalSeconds: v.optional(seconds, 60),
  timeoutSeconds: v.optional(seconds, 20),
  delaySeconds: v.optional(seconds),
};

export const healthTimes = {
  ...checkTimes,
  gracePeriodSeconds: v.optional(seconds, 300),
  maxConsecutiveFailures: v.optional(whole(0), 3),
};

export const checkedPort = { port: v.optional(whole(1, 65_535)), portIndex: v.optional(whole(0)) };
export const httpPath = v.pipe(text, v.maxBytes(1024, "must not be longer than 1024 bytes"));

const probedPort = { ...checkedPort, endpoint: v.optional(name) };

export const probe = {
  http: v.optional(
    fields({
      ...probedPort,
      path: v.optional(httpPath),
      scheme: v.optional(oneOf("HTTP", "HTTPS")),
    }),
  ),
  tcp: v.optional(fields(probedPort)),
  exec: v.optional(fields({ command })),
};

export const check = fields({ ...probe, ...checkTimes });
