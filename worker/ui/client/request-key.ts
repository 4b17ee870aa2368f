/** A key that lasts while `input` does, so that a request sent again creates nothing twice. */
import { useMemo } from "hono/jsx/dom";

export function useRequestKey(input: string): string {
  return useMemo(() => crypto.getRandomValues(new Uint32Array(4)).join("-"), [input]);
}
