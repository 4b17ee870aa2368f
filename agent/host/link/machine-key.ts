/** The machine's Ed25519 key, in a file that only the agent's user can read. */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
} from "node:crypto";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { textToSign } from "../../../worker/protocol/link/keys.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf } from "../../system/files.ts";
import { syncPath, writeWholeFile } from "../../system/whole-file.ts";

export interface MachineKey {
  readonly privateKey: KeyObject;
  /** The digest of the last join token that the machine had while its key was valid. */
  readonly usedToken?: string;
}

/** Errors are clauses. */
export interface KeyStore {
  read(): Result<MachineKey | undefined, string>;
  write(key: MachineKey): Result<void, string>;
}

export function keyFile(workDirectory: string): KeyStore {
  const path = join(workDirectory, "meta", "machine-key");
  return {
    read() {
      try {
        const key = parseKey(readFileSync(path, "utf8"));
        return key
          ? ok(key)
          : err(
              `${path} is corrupt; delete the file, revoke this machine's key (rimrock token revoke), and join again with --join`,
            );
      } catch (cause) {
        const errno = errnoOf(cause);
        return errno === "ENOENT" || errno === "ENOTDIR"
          ? ok(undefined)
          : err(`cannot read ${path}: ${errno}`);
      }
    },
    write({ privateKey, usedToken }) {
      const pem = privateKey.export({ format: "pem", type: "pkcs8" });
      try {
        writeWholeFile(path, JSON.stringify({ pem, usedToken }));
        // A join token may be used up by this key, and could not register another.
        return ok(syncPath(dirname(path)));
      } catch (cause) {
        return err(`cannot write ${path}: ${errnoOf(cause)}`);
      }
    },
  };
}

/** Drops the parser's message, which may quote the key. */
function parseKey(text: string): MachineKey | undefined {
  try {
    const { pem, usedToken } = JSON.parse(text);
    const privateKey = createPrivateKey(pem);
    return privateKey.asymmetricKeyType === "ed25519" ? { privateKey, usedToken } : undefined;
  } catch {
    return undefined;
  }
}

export function newMachineKey(): MachineKey {
  return { privateKey: generateKeyPairSync("ed25519").privateKey };
}

/** The raw key is the end of its DER form (RFC 8410). */
export function publicKeyOf({ privateKey }: MachineKey): Uint8Array {
  return createPublicKey(privateKey).export({ format: "der", type: "spki" }).subarray(-32);
}

export function signChallenge(key: MachineKey, challenge: string): link.SignedChallenge {
  const signature = sign(null, Buffer.from(textToSign(challenge)), key.privateKey);
  return { challenge, public_key: publicKeyOf(key), signature };
}
