/** The bucket that keeps the last output of tasks. No message quotes the URL or the key. */
import { formatExactBytes, parseBytes } from "../std/bytes.ts";
import { Secret } from "../std/secret.ts";

export interface OutputVariables {
  /** The URL, with any prefix, of an S3 bucket that keeps the last output of tasks. */
  readonly RIMROCK_OUTPUT_BUCKET?: string;
  /** A secret: the bucket's `ACCESS_KEY_ID:SECRET_ACCESS_KEY`, so the pair changes in one step. */
  readonly RIMROCK_OUTPUT_KEY?: string;
  /** The bucket's region (default: the region in its host name, else `us-east-1`). */
  readonly RIMROCK_OUTPUT_REGION?: string;
  /** How much of a task's stdout, and of its stderr, the bucket keeps (default `256KB`). */
  readonly RIMROCK_OUTPUT_TAIL?: string | number;
}

export interface BucketSettings {
  /** Without a slash at the end. */
  readonly url: string;
  readonly keyId: string;
  readonly secret: Secret;
  /** Undefined: what the host name implies, or else us-east-1. */
  readonly region?: string;
  readonly tailBytes: number;
}

type Complain = (variable: keyof OutputVariables, message: string) => void;

const TAIL_BYTES = { least: 1024, usual: 256 * 1024, most: 4 * 1024 * 1024 };

/** Undefined without a bucket. After a complaint the result means nothing. */
export function readBucket(env: OutputVariables, complain: Complain): BucketSettings | undefined {
  if (!env.RIMROCK_OUTPUT_BUCKET) return undefined;
  const url = readUrl(env.RIMROCK_OUTPUT_BUCKET, complain);
  const [, keyId = "", secret = ""] =
    /^\s*([^\s:]+):(\S+)\s*$/.exec(env.RIMROCK_OUTPUT_KEY ?? "") ?? [];
  if (secret === "") {
    complain(
      "RIMROCK_OUTPUT_KEY",
      "must contain the bucket's access key as ACCESS_KEY_ID:SECRET_ACCESS_KEY.",
    );
  }
  const region = env.RIMROCK_OUTPUT_REGION || undefined;
  if (region !== undefined && !/^[\w-]{1,64}$/.test(region)) {
    complain(
      "RIMROCK_OUTPUT_REGION",
      `is '${region}'; set a region such as eu-west-1, or leave it out.`,
    );
  }
  const tailBytes = readTailBytes(String(env.RIMROCK_OUTPUT_TAIL ?? ""), complain);
  return { url, keyId, secret: new Secret(secret), region, tailBytes };
}

function readUrl(text: string, complain: Complain): string {
  const isPlain = /^https?:\/\/[^\s/\\@?#]+(?:\/[\w.-]+)*\/?$/i.test(text);
  if (isPlain && URL.canParse(text)) return new URL(text).href.replace(/\/$/, "");
  complain(
    "RIMROCK_OUTPUT_BUCKET",
    "must be a URL such as https://ACCOUNT.r2.cloudflarestorage.com/BUCKET, without a password " +
      "or a query. Its path may have letters, digits, '.', '_' and '-'.",
  );
  return "";
}

function readTailBytes(text: string, complain: Complain): number {
  const { least, usual, most } = TAIL_BYTES;
  if (text === "") return usual;
  const bytes = parseBytes(text);
  if (bytes.ok && bytes.value >= least && bytes.value <= most) return bytes.value;
  const range = `${formatExactBytes(least)} to ${formatExactBytes(most)}`;
  complain("RIMROCK_OUTPUT_TAIL", `is '${text}'; set a size from ${range}, or leave it out.`);
  return usual;
}
