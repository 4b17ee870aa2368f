import type { ScriptedCluster } from "./cluster.ts";

export const exported = async (c: ScriptedCluster) => (await c.request("POST", "/export", {})).text;

/** Sends each line but the last twice, as after lost answers. */
export async function importInto(c: ScriptedCluster, file: string): Promise<void> {
  const lines = file.trim().split("\n");
  for (const [at, line] of lines.entries()) {
    const body = { line, previous: JSON.parse(lines[at - 1] ?? "{}").sha256 };
    if (at < lines.length - 1) await c.site.json("/import", { body });
    await c.site.json("/import", { body });
  }
}
