/** Reads below `<cluster>/services`. */

import type { ParametersOf, ResponseOf } from "../../protocol/http/contract.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import type { ReadRoute } from "../../sdk/get.ts";
import { get } from "./api.ts";
import { type Read, useRead } from "./read.ts";

export function useServices<R extends Extract<ReadRoute, `GET /services${string}`>>(
  route: R,
  parameters: ParametersOf<R>,
  everyMs?: number,
): Read<ResponseOf<R>> {
  return useRead(() => get(route, parameters), {
    keys: [route, parameters],
    on: [{ types: ["service", "agent"] }, { types: ["task"], framework: SERVICES_FRAMEWORK }],
    isOfFramework: true,
    everyMs,
  });
}
