/** `rimrock init`: a commented definition to start from, and the schema that editors read. */

import { mkdir, writeFile } from "node:fs/promises";
import { type DefinitionKind, definitionKinds } from "../../../worker/protocol/definition-kind.ts";
import { errnoOf } from "../../system/files.ts";
import { defineCommand, fail, failUsage } from "../toolkit/command.ts";
import { printJson } from "../toolkit/terminal/print.ts";

const SCHEMAS = ".rimrock-schemas";
/** Valid for every kind, and as the name of a file. */
const NAME = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;

const RESOURCES = `cpus: 0.1
mem: 64M

env:
  GREETING: hello
  # PASSWORD: {secret: db-password}   # store it with: rimrock secret set db-password`;

interface Template {
  readonly name: string;
  readonly body: string;
  /** The command that takes the file. */
  readonly next: (file: string) => string;
  readonly schema: () => Promise<{ readonly default: unknown }>;
}

const TEMPLATES: { readonly [Kind in DefinitionKind]: Template } = {
  service: {
    name: "web",
    next: (file) => `rimrock apply -f ${file} --wait`,
    schema: () => import("../../../docs/schemas/service.json"),
    body: `# A shell line, or a list of arguments. With an image, leave it out to run the image's own.
command: exec python3 -m http.server $PORT_HTTP
# image: nginx:1.27

instances: 2
${RESOURCES}

# A name gets any free port, here in $PORT_HTTP. For an image that listens on port 80, write [80].
ports: [http]

# An update waits for this check, and rolls back if the new instances do not become healthy.
healthChecks:
  - {path: /, intervalSeconds: 2}

# volumes:
#   - {name: data, size: 1G}                  # persistent, at ./data
#   - /srv/site:/site:ro                      # a directory of the machine
#   - {secret: db-password, path: password}   # a secret as a file

rimrock:
  keepVolumes: true   # deleting the service keeps the data of its persistent volumes`,
  },
  job: {
    name: "nightly",
    next: (file) => `rimrock apply -f ${file}`,
    schema: () => import("../../../docs/schemas/job.json"),
    body: `# Every day at 02:30. Without a schedule, the job runs only when you start it.
schedule: {cron: "30 2 * * *", zone: UTC}

# A shell line, or a list of arguments. With an image, leave it out to run the image's own.
command: echo "$GREETING, it is $(date)"
# image: alpine:3

${RESOURCES}

retries: 2             # further attempts after a failure
timeLimitSeconds: 1h   # for each attempt

# Starts elsewhere if its machine is unreachable this long. Remove it if two copies must never overlap.
unreachableSeconds: 120

# volumes:
#   - /srv/backups:/backups   # a directory of the machine`,
  },
  run: {
    name: "task",
    next: (file) => `rimrock runs submit ${file}`,
    schema: () => import("../../../docs/schemas/run.json"),
    body: `# A shell line, or a list of arguments. With an image, leave it out to run the image's own.
command: echo "$GREETING from instance $RIMROCK_RUN_INSTANCE"
# image: alpine:3

instances: 1
${RESOURCES}

timeoutSeconds: 1h   # includes the time spent waiting for a machine`,
  },
};

export const init = defineCommand({
  name: "init",
  summary: "Write a commented service, job or run file to start from",
  description: `Writes NAME.yaml in the current directory. The default is a service named web. It also writes
a JSON Schema into ${SCHEMAS}/, which editors with YAML support use to complete and check
the file. It does not contact the cluster.`,
  flags: { force: { kind: "switch", help: "overwrite NAME.yaml if it exists" } },
  operands: { kind: "words", placeholder: "[service|job|run] [NAME]" },
  examples: ["rimrock init", "rimrock init service api", "rimrock init job backup"],
  isLocal: true,
  run: async ({ force }, context) => {
    const { words } = context.operands;
    const named = definitionKinds.find((kind) => kind === words[0]);
    const kind = named ?? "service";
    const template = TEMPLATES[kind];
    const [given = template.name, extra] = words.slice(named ? 1 : 0);
    if (extra !== undefined) failUsage("give a kind and one name: rimrock init service web");
    const name = given.replace(/\.yaml$/, "");
    if (!NAME.test(name))
      failUsage(`the name '${name}' must be 1 to 63 lower-case letters, digits and inner hyphens`);
    const [file, schema] = [`${name}.yaml`, `${SCHEMAS}/${kind}.json`];
    const text = `# yaml-language-server: $schema=${schema}
# Next: ${template.next(file)}
kind: ${kind}
name: ${/^(\d|true$|false$|null$)/.test(name) ? `"${name}"` : name}

${template.body}
`;
    await writeFile(file, text, { flag: force ? "w" : "wx" }).catch((cause: unknown) =>
      errnoOf(cause) === "EEXIST"
        ? fail(`${file} already exists; choose another name, or overwrite it with --force`)
        : fail(`cannot write ${file} (${errnoOf(cause)})`),
    );
    const json = `${JSON.stringify((await template.schema()).default, null, 1)}\n`;
    await mkdir(SCHEMAS, { recursive: true })
      .then(() => writeFile(schema, json))
      .catch((cause: unknown) => fail(`wrote ${file}, but not ${schema} (${errnoOf(cause)})`));
    if (context.json) return printJson(context, { kind, name, file, schema });
    context.terminal.out(`Wrote ${file}. Edit it, then run:\n  ${template.next(file)}\n`);
    return 0;
  },
});
