/** What the definitions in a backup file need besides the file: blobs and secrets. */

import { STORED_FILE, STORED_IMAGE } from "../../../../worker/protocol/files/blobs.ts";
import type { RunDefinition } from "../../../../worker/protocol/runs/runs.ts";
import {
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../worker/protocol/services/run-spec.ts";
import { secretUsesOf } from "../../../../worker/protocol/services/secret-uses.ts";

export interface BlobName {
  readonly role: string;
  readonly digest: string;
  /** It is an image's configuration, which names the layers. */
  readonly isImage: boolean;
}

export interface SavedDefinition {
  /** Like "service /web". Undefined for an old version that only a manual rollback would start. */
  readonly label: string | undefined;
  readonly blobs: readonly BlobName[];
  readonly secrets: readonly string[];
  readonly lacksUriPassword: boolean;
}

/** See "Backup files" in docs/internals/formats.md. */
type BackupRecord = Partial<Record<"table" | "builtIn" | "space" | "key" | "text", string>> & {
  readonly continues?: true;
  readonly row?: { readonly name?: string; readonly service?: { readonly state: string } };
};

type StoredService = { readonly id: string; readonly version: string; readonly spec?: RunSpec };

const SPACES = ["cold/definition", "cold/job", "rows/run", "rows/service", "rows/target"];
const BLOB = new RegExp(`"(${STORED_IMAGE}|${STORED_FILE}|digest":")(sha256:[\\da-f]{64})`, "g");

export class Inventory {
  /** By framework and space, and then by key. */
  readonly #texts = new Map<string, Map<string, string>>();
  /** The names of the secrets in the file. */
  readonly secrets = new Set<string>();
  readonly #agents = { active: 0, deactivated: 0 };

  add(record: unknown): void {
    const {
      table,
      row,
      builtIn,
      space = "",
      key = "",
      text,
      continues,
    }: BackupRecord = Object(record);
    if (table === "secret" && row?.name) this.secrets.add(row.name);
    if (table === "agent")
      this.#agents[row?.service?.state === "DEACTIVATED" ? "deactivated" : "active"]++;
    if (!SPACES.includes(space)) return;
    const texts = this.#space(`${builtIn} ${space}`);
    if (text === undefined) texts.delete(key);
    else texts.set(key, continues ? texts.get(key) + text : text);
  }

  /** Its agents were deactivated for a move, so nothing has started since the export. */
  get wasDeactivated(): boolean {
    return this.#agents.deactivated > 0 && this.#agents.active === 0;
  }

  has(kind: "service" | "run"): boolean {
    return this.#space(`${kind}s rows/${kind}`).size > 0;
  }

  get hasJobs(): boolean {
    return this.#space("jobs cold/job").size > 0;
  }

  /** The IDs of the services whose data an import does not roll back. */
  servicesWithVolumes(): readonly string[] {
    return [...this.#space("services cold/definition").values()].flatMap((text) => {
      const { id, version, spec }: StoredService = JSON.parse(text);
      const isCurrent = this.#row("services rows/service", id)?.version === version;
      return spec && isCurrent && (isResident(spec) || sharedVolumesOf(spec).length > 0) ? id : [];
    });
  }

  *definitions(): Iterable<SavedDefinition> {
    for (const text of this.#space("services cold/definition").values()) {
      const { id, version, spec }: StoredService = JSON.parse(text);
      const service = this.#row("services rows/service", id);
      if (!spec || !service) continue;
      const target = this.#row("services rows/target", id);
      const isUsed = [service.version, target?.version, target?.provedVersion].includes(version);
      const secrets = secretUsesOf(spec).map(({ secret }) => secret);
      yield saved(isUsed ? `service ${id}` : undefined, { text, role: spec.role, secrets });
      const ofBackups = Object.values(spec.rimrock.backup?.secrets ?? {});
      if (isUsed) yield saved(`backups of ${id}`, { text: "", secrets: ofBackups });
    }
    for (const [name, text] of this.#space("jobs cold/definition")) {
      const secrets = secretUsesOf(JSON.parse(text)).map(({ secret }) => secret);
      yield saved(`job ${name}`, { text, role: this.#row("jobs cold/job", name)?.role, secrets });
    }
    for (const [id, text] of this.#space("runs cold/definition")) {
      const row = this.#row("runs rows/run", id);
      if (!row || "endedMs" in row) continue;
      const run: RunDefinition = JSON.parse(text);
      const secrets = ("tasks" in run ? run.tasks : [run]).flatMap((it) =>
        [it.secrets, it.secretFiles, [it.imageSecret]].flatMap((each) => Object.values(each ?? {})),
      );
      yield saved(`run ${id}`, { text, role: row.role, secrets });
    }
  }

  #row(space: string, key: string): Readonly<Record<string, string>> | null {
    return JSON.parse(this.#space(space).get(key) ?? "null");
  }

  #space(name: string): Map<string, string> {
    const texts = this.#texts.get(name) ?? new Map<string, string>();
    this.#texts.set(name, texts);
    return texts;
  }
}

function saved(
  label: string | undefined,
  stored: { text: string; role?: string; secrets: readonly (string | undefined)[] },
): SavedDefinition {
  const { text, role = "*", secrets } = stored;
  return {
    label,
    blobs: Array.from(text.matchAll(BLOB), ([, prefix, digest = ""]) => ({
      role,
      digest,
      isImage: prefix === STORED_IMAGE,
    })),
    secrets: secrets.flatMap((source) => source?.split(":", 1) ?? []),
    lacksUriPassword: text.includes(":...@"),
  };
}

/** One message for each definition that lacks something. `provide` is called once for each blob. */
export async function missingParts(
  inventory: Inventory,
  secrets: ReadonlySet<string>,
  provide: (blob: BlobName) => Promise<boolean>,
): Promise<readonly string[]> {
  const provided = new Map<string, boolean>();
  const messages = new Set<string>();
  for (const { label, blobs, ...needs } of inventory.definitions()) {
    const lacking = needs.secrets
      .filter((it) => !secrets.has(it))
      .map((it) => `the secret '${it}'`);
    if (needs.lacksUriPassword) lacking.push("the password in a URI");
    for (const blob of blobs) {
      const key = `${blob.role} ${blob.digest}`;
      if (!provided.has(key)) provided.set(key, await provide(blob));
      if (!provided.get(key)) lacking.push(blob.isImage ? "its built image" : "its uploaded files");
    }
    if (label && lacking.length > 0)
      messages.add(`${label} cannot start without ${[...new Set(lacking)].join(", ")}`);
  }
  return [...messages];
}
