/**
 * Keeps the newest certificate for each host in one Caddy's storage (decision 42). It publishes its
 * own certificates encrypted, as a file that Caddy serves, and fetches those of the other machines.
 */

import * as crypto from "node:crypto";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { setImmediate } from "node:timers/promises";
import { SHARING, type SharingReport } from "../../worker/protocol/agents/router.ts";
import { addressText, type InstanceHost } from "../../worker/protocol/services/endpoints.ts";
import {
  CaddyStorage,
  type Certificate,
  type Files,
  parseCertificate,
  writeBeneath,
} from "./storage.ts";

export interface Caddy {
  readonly sandbox: string;
  readonly volume: string;
  readonly secret: Uint8Array;
  readonly email: string;
  readonly directory: string | undefined;
  /** Where the other machines serve their files. */
  readonly peerPort: number;
}

export type Peer = Pick<InstanceHost, "hostname" | "agentIp">;

const CIPHER = "aes-256-gcm";
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** About 6,000 hosts. */
const FILE_BYTES_MAX = 32 * 2 ** 20;
/** A dead machine delays a round by this long. */
const SILENCE_MS = 2_000;
const DOWNLOAD_MS = 60_000;
/** A machine that restarts or dies leaves the endpoints sooner. */
const WARN_AFTER_MS = 20_000;

export class CertificateExchange {
  readonly #caddy: Caddy;
  readonly #storage: CaddyStorage;
  /** Only machines with the secret know it, so visitors cannot download the file. */
  readonly #fileName: string;
  readonly #newest = new Map<string, Certificate>();
  /** By address. */
  #peers = new Map<string, { tag?: string; reachedMs: number }>();
  #isPublished = false;
  #hasStarted = false;

  constructor(caddy: Caddy) {
    this.#caddy = caddy;
    this.#storage = new CaddyStorage(caddy.volume);
    this.#fileName = this.#derive("file name").toString("hex");
  }

  /** One round. Returns a warning for each machine that keeps failing. Throws disk errors. */
  async run(peers: readonly Peer[], nowMs: number): Promise<readonly string[]> {
    const known = this.#peers;
    this.#peers = new Map();
    const fetches = peers.map(async ({ hostname, agentIp }) => {
      const address = addressText({ ip: agentIp, port: this.#caddy.peerPort });
      const last = known.get(address) ?? { reachedMs: nowMs };
      try {
        this.#peers.set(address, { tag: await this.#fetch(address, last.tag), reachedMs: nowMs });
        return [];
      } catch (cause) {
        this.#peers.set(address, last);
        if (nowMs - last.reachedMs < WARN_AFTER_MS) return [];
        const why = cause instanceof Error ? cause.message : String(cause);
        return `Cannot fetch the certificates of ${hostname} from ${address} (${why}), so this machine orders its own.`;
      }
    });
    const warnings = (await Promise.all(fetches)).flat();
    await this.#store(nowMs);
    if (!this.#isPublished) this.#publish();
    if (!this.#hasStarted) this.#letCaddyStart();
    return warnings;
  }

  /** Returns the file's new ETag. */
  async #fetch(address: string, tag: string | undefined): Promise<string | undefined> {
    const request = get(`http://${address}${SHARING.urlPath}/${this.#fileName}`, {
      headers: tag ? { "if-none-match": tag } : {},
      timeout: SILENCE_MS,
      signal: AbortSignal.timeout(DOWNLOAD_MS),
    });
    request.on("timeout", () => request.destroy(new Error("no response"))).on("error", () => {});
    const response: IncomingMessage = (await once(request, "response"))[0];
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response) {
      bytes += chunk.length;
      if (bytes > FILE_BYTES_MAX) throw new Error("the response is too large");
      chunks.push(chunk);
    }
    if (response.statusCode === 304) return tag;
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
    const sent: [string, Files][] = JSON.parse(this.#decrypt(Buffer.concat(chunks)));
    for (const [name, files] of sent)
      if (files.crt !== this.#newest.get(name)?.files.crt)
        this.#take(name, parseCertificate(files));
    return response.headers.etag;
  }

  #take(name: string, certificate: Certificate | undefined): void {
    if (certificate === undefined || !isNewer(certificate, this.#newest.get(name))) return;
    this.#newest.set(name, certificate);
    this.#isPublished = false;
  }

  async #store(nowMs: number): Promise<void> {
    const stored = this.#storage.list();
    for (const [name, certificate] of stored)
      if (certificate.expiresMs > nowMs) this.#take(name, certificate);
    for (const [name, certificate] of this.#newest) {
      // Caddy deletes expired certificates, which must not come back.
      if (certificate.expiresMs <= nowMs) {
        this.#newest.delete(name);
        this.#isPublished = false;
      } else if (isNewer(certificate, stored.get(name))) {
        this.#storage.put(name, certificate);
        // A new machine writes them all, which must not block the agent.
        await setImmediate();
      }
    }
  }

  #publish(): void {
    const { sandbox } = this.#caddy;
    const text = JSON.stringify([...this.#newest].map(([name, { files }]) => [name, files]));
    writeBeneath(sandbox, [SHARING.folder, this.#fileName], this.#encrypt(text));
    const names = [...this.#newest.keys()].sort();
    const report: SharingReport = { count: names.length, digest: sha256(names.join()) };
    writeBeneath(sandbox, [SHARING.reportFile], JSON.stringify(report));
    this.#isPublished = true;
  }

  /**
   * All machines use one ACME account. The response to a challenge is its token and that account's
   * thumbprint (RFC 8555, section 8.1), so each machine can respond for the others.
   */
  #letCaddyStart(): void {
    const d = this.#derive("account");
    const curve = crypto.createECDH("prime256v1");
    curve.setPrivateKey(d);
    const point = curve.getPublicKey();
    const [x, y] = [point.toString("base64url", 1, 33), point.toString("base64url", 33)];
    // RFC 7638 prescribes this order.
    const jwk = { crv: "P-256", kty: "EC", x, y };
    const key = crypto.createPrivateKey({
      format: "jwk",
      key: { ...jwk, d: d.toString("base64url") },
    });
    this.#storage.putAccount(key.export({ type: "sec1", format: "pem" }).toString(), this.#caddy);
    writeBeneath(this.#caddy.sandbox, [SHARING.thumbprintFile], sha256(JSON.stringify(jwk)));
    this.#hasStarted = true;
  }

  #encrypt(text: string): Buffer {
    const nonce = crypto.randomBytes(NONCE_BYTES);
    const cipher = crypto.createCipheriv(CIPHER, this.#derive("encryption"), nonce);
    return Buffer.concat([nonce, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
  }

  /** Throws unless a machine with the same secret has encrypted it. */
  #decrypt(data: Buffer): string {
    const nonce = data.subarray(0, NONCE_BYTES);
    const cipher = crypto.createDecipheriv(CIPHER, this.#derive("encryption"), nonce, {
      authTagLength: TAG_BYTES,
    });
    cipher.setAuthTag(data.subarray(-TAG_BYTES));
    const text = cipher.update(data.subarray(NONCE_BYTES, -TAG_BYTES));
    return Buffer.concat([text, cipher.final()]).toString();
  }

  #derive(purpose: string): Buffer {
    return Buffer.from(crypto.hkdfSync("sha256", this.#caddy.secret, SHARING.secret, purpose, 32));
  }
}

function isNewer(certificate: Certificate, other: Certificate | undefined): boolean {
  return other === undefined || certificate.issuedMs > other.issuedMs;
}

function sha256(text: string): string {
  return crypto.createHash("sha256").update(text).digest("base64url");
}
