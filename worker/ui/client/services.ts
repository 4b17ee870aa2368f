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
  return useRead(() => getOrUnordered(route, parameters), {
    keys: [route, parameters],
    on: [{ types: ["service", "agent"] }, { types: ["task"], framework: SERVICES_FRAMEWORK }],
    isOfFramework: true,
    everyMs,
  });
}

/** For some minutes after an upgrade, the previous release may answer, which lacks `order`. */
async function getOrUnordered<R extends ReadRoute>(
  route: R,
  parameters: ParametersOf<R>,
): Promise<ResponseOf<R>> {
  try {
    return await get(route, parameters);
  } catch (error) {
    if (!(error instanceof Error && error.message.startsWith("Unknown query parameter 'order'")))
      throw error;
    return await get(route, { ...parameters, order: undefined });
  }
}
