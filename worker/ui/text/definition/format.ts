/** Reads the text of a definition file. The YAML parser loads on first use. */
import { parseYaml } from "../../../sdk/definition-yaml.ts";
import { repeatedKey } from "../../../std/repeated-key.ts";

export type Format = "json" | "yaml";

export function formatOf(file: string): Format {
  return /^\s*[{[]/.test(file) ? "json" : "yaml";
}

export async function jsonOfFile(file: string): Promise<string> {
  if (formatOf(file) === "json") {
    const value: unknown = JSON.parse(file);
    const repeated = repeatedKey(file);
    if (repeated !== undefined) throw new Error(`Invalid definition: ${repeated}.`);
    return JSON.stringify(value);
  }
  const parsed = await parseYaml(file);
  if (!parsed.ok) throw new Error(`Invalid definition: ${parsed.error}.`);
  return JSON.stringify(parsed.value.length > 1 ? parsed.value : (parsed.value[0] ?? null));
}
