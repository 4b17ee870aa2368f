/** A job as Chronos' clients send it. The model checks the values; unknown fields are ignored. */

import * as v from "valibot";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import * as strict from "../../task/schema.ts";
import { parsePeriod } from "../model/interval.ts";

const { fields, listOf, oneOf, textThat } = strict;

/** Chronos converts between text, numbers and truth values. */
function converted<Value>(
  convert: (given: unknown) => unknown,
  schema: v.GenericSchema<unknown, Value>,
) {
  return v.pipe(v.unknown(), v.transform(convert), schema);
}

export function numeric(schema: v.GenericSchema<unknown, number>) {
  return converted((given) => (typeof given === "string" ? Number(given) : given), schema);
}

const text = converted((given) => (typeof given === "object" ? given : String(given)), strict.text);
const flag = converted(
  (given) =>
    typeof given === "string" && /^(true|false)$/i.test(given) ? /^t/i.test(given) : given,
  strict.flag,
);
const textOrEmpty = v.optional(text, "");
const flagOrFalse = v.optional(flag, false);
export const count = numeric(strict.whole(0, Number.MAX_SAFE_INTEGER));

function listOrEmpty<Item>(item: v.GenericSchema<unknown, Item>) {
  return v.optional(listOf(item), []);
}

function size(usual: number) {
  return v.pipe(
    v.optional(numeric(strict.amount(0)), 0),
    v.transform((given) => given || usual),
  );
}

const pairs = listOrEmpty(fields({ key: text, value: text }));

const container = fields({
  type: v.optional(oneOf("DOCKER", "MESOS"), "DOCKER"),
  image: text,
  network: v.optional(oneOf("HOST", "BRIDGE", "USER"), "HOST"),
  networkName: v.optional(text),
  networkInfos: listOrEmpty(
    fields({
      name: text,
      protocol: v.optional(oneOf("IPv4", "IPv6")),
      labels: pairs,
      portMappings: listOrEmpty(
        fields({ hostPort: text, containerPort: text, protocol: v.optional(text) }),
      ),
    }),
  ),
  volumes: listOrEmpty(
    fields({
      hostPath: v.optional(text),
      containerPath: text,
      mode: v.optional(oneOf("RO", "RW")),
      external: v.optional(fields({ name: text, provider: text, options: pairs })),
    }),
  ),
  forcePullImage: flagOrFalse,
  parameters: pairs,
});

const constraint = v.pipe(
  listOf(text),
  v.check(
    (parts) => parts.length === 3 && /^(EQUALS|LIKE|UNLIKE)$/.test(parts[1] ?? ""),
    "must be an attribute, one of EQUALS, LIKE and UNLIKE, and a value",
  ),
);

/** The fields that stay as they were sent. */
export const settingsSchema = fields({
  name: text,
  command: textOrEmpty,
  shell: v.optional(flag, true),
  executor: textOrEmpty,
  executorFlags: textOrEmpty,
  taskInfoData: textOrEmpty,
  retries: v.optional(count, 2),
  owner: textOrEmpty,
  ownerName: textOrEmpty,
  description: textOrEmpty,
  cpus: size(0.1),
  disk: size(256),
  mem: size(128),
  softError: flagOrFalse,
  dataProcessingJobType: flagOrFalse,
  fetch: listOrEmpty(
    fields({
      uri: text,
      executable: flagOrFalse,
      cache: flagOrFalse,
      extract: v.optional(flag, true),
      output_file: v.optional(text),
    }),
  ),
  uris: listOrEmpty(text),
  environmentVariables: listOrEmpty(fields({ name: text, value: textOrEmpty })),
  arguments: listOrEmpty(text),
  highPriority: flagOrFalse,
  runAsUser: v.optional(text),
  concurrent: flagOrFalse,
  maxCompletionTime: v.optional(count, 0),
  container: v.optional(
    converted(
      (given) => (isObject(given) && !given.image ? undefined : given),
      v.optional(container),
    ),
  ),
  constraints: listOrEmpty(constraint),
  epsilon: v.optional(
    textThat((given) => !given || parsePeriod(given) !== undefined, "must be a period like PT60S"),
  ),
  async: v.optional(flag),
});

const time = textThat(
  (given) => !given || (/^\d{4}-/.test(given) && Date.parse(given) >= 0),
  "must be empty, or a time like 2030-01-31T02:30:00Z",
);

/** The fields that change as time passes and jobs run. */
export const standingSchema = fields({
  schedule: textOrEmpty,
  scheduleTimeZone: textOrEmpty,
  parents: listOrEmpty(text),
  disabled: flagOrFalse,
  successCount: v.optional(count),
  errorCount: v.optional(count),
  errorsSinceLastSuccess: v.optional(count),
  lastSuccess: v.optional(time),
  lastError: v.optional(time),
});

export type Settings = v.InferOutput<typeof settingsSchema>;
export type Standing = v.InferOutput<typeof standingSchema>;
export type ChronosContainer = v.InferOutput<typeof container>;
