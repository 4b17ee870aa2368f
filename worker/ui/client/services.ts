/** Reads and changes below `<cluster>/services`. */
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import { withParameters } from "../../sdk/paths.ts";
import { get, send } from "./api.ts";
import { type Read, useRead } from "./read.ts";

export function useServices<Answer>(
  path: string,
  parameters: object,
  everyMs?: number,
): Read<Answer> {
  return useRead(() => get<Answer>(`/services${path}`, parameters), {
    keys: [path, parameters],
    on: [{ types: ["service", "agent"] }, { types: ["task"], framework: SERVICES_FRAMEWORK }],
    isOfFramework: true,
    everyMs,
  });
}

export function changeServices<Answer>(
  path: string,
  parameters: object,
  body: unknown = {},
): Promise<Answer> {
  return send("POST", withParameters(`/services${path}`, parameters), body);
}
