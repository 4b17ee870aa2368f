/** The definition of a one-off task: a step that is its service, except for what was asked. */

import * as v from "valibot";
import type { App } from "../../../protocol/services/app.ts";
import {
  ATTACHED_LABEL,
  ENTRYPOINT_ARGUMENTS,
  type OneOffRequest,
} from "../../../protocol/services/one-off.ts";
import { isPod, isResident, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { withoutUndefined } from "../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../std/result.ts";
import { shellCommand } from "../../../std/shell-words.ts";
import { fields, listOf, mapOf, text, whole } from "../../task/schema.ts";
import { image, word } from "../../task/task-schema.ts";
import { segmentsOf } from "./ids.ts";
import { beforeStepOf } from "./steps.ts";

export const oneOffSchema = fields({
  command: v.optional(listOf(word)),
  entrypoint: v.optional(listOf(word)),
  env: v.optional(mapOf(word)),
  user: v.optional(text),
  workdir: v.optional(text),
  image: v.optional(image),
  terminal: v.optional(fields({ rows: whole(0, 65_535), columns: whole(0, 65_535) })),
});

/** The error is a clause. */
export function oneOffOf(app: RunSpec, id: string, asked: OneOffRequest): Result<App, string> {
  if (isPod(app)) return err("it is a pod");
  if (isResident(app)) return err("its volumes belong to its instances; use a shared volume");
  const { env, user, workdir, image, terminal } = asked;
  const docker = app.container?.type === "DOCKER" ? app.container.docker : undefined;
  if (docker === undefined && (workdir ?? image) !== undefined)
    return err("only a container of type DOCKER can get another image or working directory");
  const program = programOf(app, asked);
  if (!program.ok) return program;
  const { entrypoint, ...command } = program.value;
  const step = beforeStepOf(app);
  const own = { entrypoint, workdir, user };
  const replaced = ["tty", "interactive", "entrypoint", workdir && "workdir", user && "user"];
  const parameters = [
    // The service's name must lead to its instances.
    ...(docker?.parameters ?? []).filter(({ key, value }) =>
      key === "hostname" ? value !== segmentsOf(app.id).at(-1) : !replaced.includes(key),
    ),
    ...Object.entries(own).flatMap(([key, value]) => (value === undefined ? [] : { key, value })),
  ];
  const changed = docker && { docker: { ...docker, image: image ?? docker.image, parameters } };
  return ok(
    withoutUndefined({
      ...step,
      ...command,
      id,
      env: { ...app.env, ...env },
      user: user && docker ? undefined : (user ?? app.user),
      tty: false,
      labels: { [ATTACHED_LABEL]: terminal ? `${terminal.rows}x${terminal.columns}` : "pipes" },
      container: step.container && { ...step.container, ...changed },
    }),
  );
}

type Program = Pick<App, "cmd" | "args"> & { readonly entrypoint?: string };

function programOf(
  app: App,
  { command = [], entrypoint, image }: OneOffRequest,
): Result<Program, string> {
  const { type, docker } = app.container ?? {};
  const values = (wanted: string) =>
    (docker?.parameters ?? []).flatMap(({ key, value }) => (key === wanted ? value : []));
  const stored = values("entrypoint").at(-1);
  const args = [...(entrypoint ?? []), ...command];
  if (type !== "DOCKER") {
    if (args.length === 0) return ok({ cmd: app.cmd, args: app.args });
    // Mesos would keep the first word of an image's CMD before the arguments.
    return ok(docker ? { cmd: `exec ${shellCommand(args)}`, args: [] } : { cmd: undefined, args });
  }
  // Outside Compose, a service's `command` replaces the entrypoint, and so does this one.
  const isWhole = !image && !app.rimrock.plainEnvironment && (stored ?? app.cmd) !== undefined;
  if (entrypoint || (isWhole && args.length > 0))
    return ok({ cmd: undefined, entrypoint: args[0] ?? "", args: args.slice(1) });
  if (image) return ok({ cmd: undefined, args });
  if (args.length === 0) return ok({ cmd: app.cmd, args: app.args, entrypoint: stored });
  if (stored && app.args.length > 0 && !app.dockerDefaults)
    return err("its entrypoint is not known; apply its Compose file again, or use --entrypoint");
  const label = values("label").find((it) => it.startsWith(ENTRYPOINT_ARGUMENTS));
  const kept = app.args.slice(0, Number(label?.slice(ENTRYPOINT_ARGUMENTS.length) ?? 0));
  return ok({ cmd: undefined, args: [...kept, ...args], entrypoint: stored });
}
