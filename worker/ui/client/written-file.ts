import type { WrittenFile } from "../../protocol/short-form.ts";
import { get } from "./api.ts";

/** The stored definition as people write it: in the short form, and without defaults. */
export function writtenFile(kind: "service" | "job", name: string): Promise<WrittenFile> {
  return kind === "job" ? get("GET /jobs/file", { name }) : get("GET /services/file", { id: name });
}
