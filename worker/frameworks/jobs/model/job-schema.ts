/** The schema of a job's definition, and its defaults. */

import * as v from "valibot";
import {
  type Job,
  missedPolicies,
  overlapPolicies,
  parentRules,
  type Schedule,
  scheduleOf,
} from "../../../protocol/jobs/job.ts";
import { QUOTED_LENGTH } from "../../../protocol/limits.ts";
import { DEFAULT_BACKOFF } from "../../../protocol/runs/batch.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { nearest } from "../../../std/nearest.ts";
import { TASK_DEFAULTS, taskEntries } from "../../task/long-fields.ts";
import { SHORT_FIELDS } from "../../task/long-form.ts";
import * as queue from "../../task/queue-fields.ts";
import {
  amount,
  duration,
  fields,
  flag,
  listOf,
  mapOf,
  oneOf,
  seconds,
  text,
  textThat,
  textUpTo,
  whole,
} from "../../task/schema.ts";
import { hostPortsOf, ports } from "../../task/short-fields.ts";
import { word } from "../../task/task-schema.ts";
import { midnightsOf } from "./allowed-hours.ts";
import { parseCron } from "./cron.ts";
import { isZoneName } from "./zone.ts";

/** With its due time and attempt, a name fits into a task id. */
const NAME_BYTES = 200;
const PARENTS_MAX = 100;
const RETRIES_MAX = 1_000;
const QUEUE_MAX = 1_000;

export const JOB_DEFAULTS: Omit<Job, "name"> = {
  ...TASK_DEFAULTS,
  cpus: 0.1,
  role: "*",
  when: "all",
  parameters: {},
  missed: "latest",
  overlap: "skip",
  queueLimit: 100,
  retries: 0,
  backoff: DEFAULT_BACKOFF,
  alarms: { lateSeconds: 300, longSeconds: 0, failures: 1, silentSeconds: 0 },
  highPriority: false,
  softError: false,
};

const name = v.pipe(
  textUpTo(NAME_BYTES),
  v.regex(/^(?!\.\.?$)[\w.-]+$/, "must consist of letters, digits, '_', '.' and '-'"),
);

const zone = v.optional(
  v.pipe(
    textUpTo(QUOTED_LENGTH),
    v.check(isZoneName, ({ input }) => `'${input}' is not a time zone; ${zoneAdvice(input)}`),
  ),
);

function zoneAdvice(given: string): string {
  const known = Intl.supportedValuesOf("timeZone");
  const city = `/${given.toLowerCase().replaceAll(" ", "_")}`;
  const meant = known.find((each) => each.toLowerCase().endsWith(city)) ?? nearest(given, known);
  return meant === undefined ? "use a name like Europe/Paris" : `did you mean '${meant}'?`;
}

const expression = v.pipe(textUpTo(512), v.trim());
const cron = fields({ cron: expression, zone });
const interval = fields({ interval: expression, zone });
const bareExpression = v.pipe(expression, v.transform(scheduleOf));

export const scheduleSchema = v.lazy((given): v.GenericSchema<unknown, Schedule> => {
  if (!isObject(given)) return bareExpression;
  return given.interval ? interval : cron;
});

const TIME = /^([01]\d|2[0-3]):[0-5]\d$/;
const allowedHours = fields({
  from: textThat((given) => TIME.test(given), "must be a time like 08:00"),
  to: textThat((given) => TIME.test(given) || given === "24:00", "must be a time like 18:00"),
  days: v.optional(
    v.pipe(
      expression,
      v.check((given) => parseCron(midnightsOf(given)).ok, "must be days like MON-FRI or SAT,SUN"),
    ),
  ),
  zone,
});

const description = v.optional(textUpTo(4_096));
const span = v.optional(duration(amount(0.001)));
const { alarms } = JOB_DEFAULTS;

export const jobSchema = fields(
  {
    name,
    description,
    owner: v.optional(textUpTo(1_024)),
    role: v.optional(text),
    ...taskEntries,
    ports: v.optional(v.pipe(ports, v.transform(hostPortsOf))),
    user: v.optional(textUpTo(255)),
    schedule: v.optional(scheduleSchema),
    parents: v.optional(listOf(name, PARENTS_MAX)),
    when: v.optional(oneOf(...parentRules)),
    parameters: v.optional(
      mapOf(fields({ default: v.optional(word), choices: v.optional(listOf(word)), description })),
    ),
    missed: v.optional(oneOf(...missedPolicies)),
    overlap: v.optional(oneOf(...overlapPolicies)),
    queueLimit: v.optional(whole(1, QUEUE_MAX)),
    retries: v.optional(whole(0, RETRIES_MAX)),
    backoff: queue.backoff,
    unreachableSeconds: v.optional(seconds),
    timeLimitSeconds: span,
    startDeadlineSeconds: span,
    allowedHours: v.optional(allowedHours),
    alarms: v.optional(
      fields({
        lateSeconds: v.optional(seconds, alarms.lateSeconds),
        longSeconds: v.optional(seconds, alarms.longSeconds),
        failures: v.optional(whole(0), alarms.failures),
        silentSeconds: v.optional(seconds, alarms.silentSeconds),
      }),
    ),
    pauseAfterFailures: v.optional(whole(1)),
    highPriority: v.optional(flag),
    priority: queue.priority,
    requeue: queue.requeue,
    spare: queue.spare,
    placement: queue.placement,
    instances: queue.instances,
    each: queue.each,
    parallel: queue.parallel,
    maxFailedInstances: queue.maxFailedInstances,
    softError: v.optional(flag),
    chronos: v.optional(
      fields(
        {
          ownerName: description,
          reportsResult: v.optional(flag),
          dataProcessingJobType: v.optional(flag),
          executor: v.optional(fields({ command: word, data: text })),
        },
        ["sent"],
      ),
    ),
  },
  [],
  [...SHORT_FIELDS, "kind"],
);
