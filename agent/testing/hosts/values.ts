import type { Values } from "../../../worker/ports/backup.ts";

/** An object's `storage.kv` on a map. As there, the caller names the type of a value. */
export function memoryValues(map = new Map<string, unknown>()): Values {
  return {
    get: <T>(key: string) => map.get(key) as T | undefined,
    put: (key, value) => void map.set(key, value),
    delete: (key) => map.delete(key),
    list: <T>({ prefix, limit }: { prefix: string; limit?: number }) =>
      [...map].filter(([key]) => key.startsWith(prefix)).slice(0, limit) as [string, T][],
  };
}
