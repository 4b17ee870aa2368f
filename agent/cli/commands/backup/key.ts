/** Gets a backup's passphrase, and derives the file's key. The passphrase stays on this machine. */

import { scryptSync } from "node:crypto";
import { KEY_BYTES } from "../../../../worker/backup/file.ts";
import { Secret } from "../../../../worker/std/secret.ts";
import { readTextFile } from "../../../options/text-files.ts";
import { type CommandContext, type Flags, fail } from "../../toolkit/command.ts";
import { readHidden } from "../../toolkit/terminal/hidden-input.ts";

const PASSPHRASE_LENGTH_MIN = 12;
/** Part of the file format. One guess takes 64 MiB. */
const SCRYPT = { N: 2 ** 16, r: 8, p: 1, maxmem: 2 ** 27 };

export const passphraseFlag = {
  "passphrase-file": {
    kind: "text",
    placeholder: "FILE",
    help: "file with the passphrase (default: RIMROCK_PASSPHRASE, or a prompt)",
  },
} as const satisfies Flags;

export function backupKey(passphrase: Secret, salt: string): Uint8Array {
  return scryptSync(passphrase.reveal().normalize("NFC"), salt, KEY_BYTES, SCRYPT);
}

export async function readPassphrase(
  context: CommandContext,
  file: string | undefined,
): Promise<Secret> {
  return given(context, file) ?? (await typed(context, "Passphrase: "));
}

/** A typed one is asked for twice: a slip would lock the backup for good. */
export async function readNewPassphrase(
  context: CommandContext,
  file: string | undefined,
): Promise<Secret> {
  const known = given(context, file);
  const passphrase = known ?? (await typed(context, "Passphrase for the file: "));
  if (passphrase.reveal().length < PASSPHRASE_LENGTH_MIN)
    fail(`the passphrase needs at least ${PASSPHRASE_LENGTH_MIN} characters`);
  const again = known ?? (await typed(context, "Repeat the passphrase: "));
  return again.reveal() === passphrase.reveal() ? passphrase : fail("the passphrases do not match");
}

function given({ environment }: CommandContext, file: string | undefined): Secret | undefined {
  const { RIMROCK_PASSPHRASE: variable } = environment;
  if (file === undefined) return variable ? passphraseIn(variable) : undefined;
  const text = readTextFile(file);
  return text.ok ? passphraseIn(text.value) : fail(`--passphrase-file ${file}: ${text.error}`);
}

async function typed(context: CommandContext, prompt: string): Promise<Secret> {
  if (!context.keyboard.isTerminal)
    fail(
      "a backup with secrets needs a passphrase: use --passphrase-file, or set RIMROCK_PASSPHRASE",
    );
  return passphraseIn(
    new TextDecoder().decode(await readHidden(context, { prompt, bytesMax: 4_096 })),
  );
}

function passphraseIn(text: string): Secret {
  if (text.includes("\ufffd")) fail("the passphrase is not valid UTF-8 or UTF-16");
  return new Secret(text.trim());
}
