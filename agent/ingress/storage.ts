/**
 * Caddy's storage directory, which Caddy expects to share with other instances: it looks there
 * before it orders or renews a certificate. The task can plant links in it, so none is followed.
 * Source: CertMagic's `storage.go` and `account.go`.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import * as fs from "node:fs";
import { openBeneath } from "../containerizer/cgroups/space/beneath.ts";
import { ignoreErrors } from "../system/files.ts";

/** The contents of one host's files, by extension. */
export type Files = { readonly [Extension in (typeof EXTENSIONS)[number]]: string };

export interface Validity {
  readonly issuedMs: number;
  readonly expiresMs: number;
}

export interface Certificate extends Validity {
  readonly files: Files;
}

/** In the order in which Caddy writes them. */
const EXTENSIONS = ["key", "crt", "json"] as const;
const CERTIFICATES = ["caddy", "certificates"];
/** By default, Caddy retries a failed order at the staging server first. */
const LETS_ENCRYPT = ["acme-v02", "acme-staging-v02"].map(
  (name) => `https://${name}.api.letsencrypt.org/directory`,
);

export class CaddyStorage {
  readonly root: string;
  #seen = new Map<string, { stampMs: number; certificate: Certificate | undefined }>();

  constructor(root: string) {
    this.root = root;
  }

  /** The intact certificates, by `ISSUER/HOST`. */
  list(): Map<string, Certificate> {
    const intact = new Map<string, Certificate>();
    const before = this.#seen;
    this.#seen = new Map();
    for (const issuer of this.#open(CERTIFICATES, (it) => fs.readdirSync(it)) ?? [])
      for (const host of this.#open([...CERTIFICATES, issuer], (it) => fs.readdirSync(it)) ?? []) {
        const [name, folder] = [`${issuer}/${host}`, [...CERTIFICATES, issuer, host]];
        // Until the last file changes, a renewal may be half written.
        const stampMs = this.#open([...folder, `${host}.json`], (it) => fs.statSync(it).mtimeMs);
        if (stampMs === undefined) continue;
        const read = (extension: string): string => this.#read([...folder, `${host}.${extension}`]);
        const known = before.get(name);
        const certificate =
          known?.stampMs === stampMs
            ? known.certificate
            : parseCertificate({ key: read("key"), crt: read("crt"), json: read("json") });
        this.#seen.set(name, { stampMs, certificate });
        if (certificate) intact.set(name, certificate);
      }
    return intact;
  }

  /** The copies of the operator's own certificates, which the task's script puts beside Caddy's. */
  given(isUsed: (file: string) => boolean): (Validity & { readonly names: readonly string[] })[] {
    const files = fs.readdirSync(this.root).filter((it) => it.endsWith(".pem") && isUsed(it));
    return files.flatMap((file) => {
      const leaf = ignoreErrors(() => new X509Certificate(this.#read([file])));
      const names = leaf?.subjectAltName?.toLowerCase().match(/(?<=dns:)[^,]+/g) ?? [];
      return leaf ? { ...validityOf(leaf), names } : [];
    });
  }

  put(name: string, { files }: Certificate): void {
    const [issuer = "", host = ""] = name.split("/");
    const folder = [...CERTIFICATES, safeName(issuer), safeName(host)];
    for (const extension of EXTENSIONS)
      writeBeneath(this.root, [...folder, `${safeName(host)}.${extension}`], files[extension]);
  }

  /** Caddy registers an account that has no status, and so finds the one that has this key. */
  putAccount(key: string, account: { email: string; directory: string | undefined }): void {
    const { email, directory } = account;
    const isDefault = directory === undefined || directory === LETS_ENCRYPT[0];
    const user = safeName(email.split("@")[0] ?? "");
    for (const url of isDefault ? LETS_ENCRYPT : [directory]) {
      const issuer = url.replace(/^https:\/\/|\/*(?:\?.*)?$/g, "").replaceAll("/", "-");
      const folder = ["caddy", "acme", safeName(issuer), "users", safeName(email)];
      const contact = [`mailto:${email}`];
      writeBeneath(this.root, [...folder, `${user}.key`], key);
      writeBeneath(this.root, [...folder, `${user}.json`], JSON.stringify({ contact }));
    }
  }

  #read(names: readonly string[]): string {
    const read = (path: string) =>
      fs.statSync(path).isFile() ? fs.readFileSync(path, "utf8") : "";
    return this.#open(names, read) ?? "";
  }

  /** Undefined if it is missing. */
  #open<Value>(names: readonly string[], use: (path: string) => Value): Value | undefined {
    const opened = ignoreErrors(() => openBeneath(this.root, names));
    if (opened === undefined) return undefined;
    try {
      return use(`/proc/self/fd/${opened}`);
    } finally {
      fs.closeSync(opened);
    }
  }
}

/** Undefined if the files are damaged, or do not belong together, as after a power cut. */
export function parseCertificate(files: Files): Certificate | undefined {
  return ignoreErrors(() => {
    JSON.parse(files.json);
    const leaf = new X509Certificate(files.crt);
    if (!leaf.checkPrivateKey(createPrivateKey(files.key))) return undefined;
    return { files, ...validityOf(leaf) };
  });
}

function validityOf({ validFrom, validTo }: X509Certificate): Validity {
  return { issuedMs: Date.parse(validFrom), expiresMs: Date.parse(validTo) };
}

/** Replaces a file atomically. It belongs to the owner of `root`, who is the task's user. */
export function writeBeneath(
  root: string,
  names: readonly string[],
  data: string | Uint8Array,
): void {
  const { uid: userId, gid: groupId } = fs.statSync(root);
  const creation = { kind: "FOLDER", account: { userId, groupId }, mode: 0o700 } as const;
  const folder = openBeneath(root, names.slice(0, -1), creation);
  const path = `/proc/self/fd/${folder}/${names.at(-1)}`;
  try {
    fs.rmSync(`${path}.new`, { force: true });
    fs.writeFileSync(`${path}.new`, data, { flag: "wx", mode: 0o600, flush: true });
    fs.lchownSync(`${path}.new`, userId, groupId);
    fs.renameSync(`${path}.new`, path);
  } finally {
    fs.closeSync(folder);
  }
}

function safeName(text: string): string {
  const spelled = text.toLowerCase().replaceAll("+", "_plus_").replaceAll("*", "wildcard_");
  return spelled
    .replaceAll(":", "-")
    .replace(/[^\w@.-]/g, "")
    .replaceAll("..", "");
}
