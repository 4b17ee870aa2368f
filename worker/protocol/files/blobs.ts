/**
 * What the cluster stores for a role: image layers, image configurations and archives of files.
 * A blob is named by the digest of its uncompressed content, and travels as gzipped parts.
 */

/** Before compression. Even a part that does not compress stays within `REQUEST_BYTES`. */
export const PART_BYTES = 8_000_000;
export const PARTS_MAX = 2_500;
/** What one request verifies of a commit in steps: about a tenth of the Worker's CPU limit. */
export const STEP_PARTS = 32;
/** For a client or a control plane that knows no steps, one request verifies all parts. */
export const PARTS_WITHOUT_STEPS_MAX = 250;
export const BLOB_BYTES = PART_BYTES * PARTS_MAX;
/** Docker's 127 layers, and a configuration. */
export const IMAGE_BLOBS_MAX = 128;
export const DIGEST = /^sha256:[\da-f]{64}$/;

/** Precedes the digest of an image's configuration. The task's role decides whose image it is. */
export const STORED_IMAGE = "rimrock.internal/build@";
/** Precedes the digest of a file, as a URI. */
export const STORED_FILE = "rimrock://files/";

/** Undefined for an image or URI that comes from elsewhere. */
export function storedDigestOf(name = ""): string | undefined {
  const prefix = [STORED_IMAGE, STORED_FILE].find((each) => name.startsWith(each));
  return prefix && DIGEST.exec(name.slice(prefix.length))?.[0];
}

export interface OfRole {
  /** Default: the role of the caller's definitions that name none. */
  readonly role?: string | undefined;
}

export interface OfBlob extends OfRole {
  /** `sha256:…` of the uncompressed content. */
  readonly digest: string;
}

/** Temporary data that a framework and its executors exchange, in parts of up to `PART_BYTES`. */
export interface OfTransfer extends OfRole {
  /** 32 random hexadecimal digits, in lower case. */
  readonly id: string;
}

export interface OfTransferPart extends OfTransfer {
  /** Up to 120 letters, digits, underscores, dots and hyphens. */
  readonly part: string;
}

export interface MissingBlob {
  readonly digest: string;
  /** The digests of the parts that an interrupted upload has stored. */
  readonly parts: readonly string[];
  /** The most that the blob may have, before compression. Absent: 2 GB. */
  readonly maxBytes?: number;
}

export interface BlobContents {
  /** The digests of the compressed parts, in order. */
  readonly parts: readonly string[];
  /** For an image's configuration: its layers, which are kept for as long as it is. */
  readonly layers: readonly string[];
}

export interface BlobCommit extends BlobContents {
  /** Lets the request verify only some parts. Required for more than 250 parts. */
  readonly inSteps?: boolean | undefined;
}

export interface UnfinishedCommit {
  /** The number of parts that have yet to be verified. */
  readonly remaining: number;
}

/** What a top-level role may store, unless the deployment sets another limit. */
export const UPLOAD_LIMIT_BYTES = 100 * 1024 ** 3;
/** Followed by a role that is near its limit: the percentage that it has used. */
export const UPLOAD_METRICS = "rimrock/uploads/percent/";
