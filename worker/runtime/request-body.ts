/**
 * Reads a request's body within the memory budget: first as it arrives, and then with what decoding
 * it will take. A declared length reserves little, because a client may never send that much.
 */

import { admissionErrors } from "../api/access-errors.ts";
import { edgeErrors } from "../api/edge-errors.ts";
import type { Checked } from "../api/request.ts";
import { joinBytes } from "../std/binary.ts";
import { err, ok } from "../std/result.ts";
import {
  decodedBytes,
  NO_ROOM,
  type Reservation,
  SMALL_BYTES,
  UNCOUNTED_BYTES,
} from "./reservation.ts";

type Chunks = Checked<readonly Uint8Array[]>;

/** The caller releases the reservation. Without one, an enclosing request has counted the body. */
export async function readRequestBody(
  request: Request,
  limit: number,
  reservation: Reservation | undefined,
): Promise<Checked<Uint8Array>> {
  const header = request.headers.get("Content-Length") ?? "";
  if (Number(header) > limit) return err(edgeErrors.BODY_TOO_LARGE(limit));
  const declared = /^\d{1,15}$/.test(header) ? Number(header) : undefined;
  try {
    const chunks =
      request.body !== null && (declared === undefined || declared > UNCOUNTED_BYTES)
        ? await receive(request, { limit, declared, reservation })
        : ok([new Uint8Array(await request.arrayBuffer())]);
    if (!chunks.ok) return chunks;
    const length = chunks.value.reduce((sum, chunk) => sum + chunk.length, 0);
    if (length > limit) return err(edgeErrors.BODY_TOO_LARGE(limit));
    if (reservation !== undefined && length > UNCOUNTED_BYTES) {
      const values = isBinary(request) ? length / 2 : separatorsIn(chunks.value);
      const lane = length <= SMALL_BYTES ? "SMALL" : "LARGE";
      const bytes = Math.ceil(decodedBytes({ length, values }));
      if (!(await reservation.take({ lane, bytes }))) return noRoom();
    }
    return ok(joinBytes(chunks.value));
  } catch (cause) {
    return err(edgeErrors.BODY_BROKEN(cause));
  }
}

interface Receiving {
  readonly limit: number;
  readonly declared: number | undefined;
  readonly reservation: Reservation | undefined;
}

function receive(request: Request, receiving: Receiving): Promise<Chunks> {
  const { reservation } = receiving;
  const kept: Kept = { chunks: [] };
  return new Promise<Chunks>((resolve, reject) => {
    if (reservation !== undefined) {
      reservation.onTooSlow = () => {
        kept.chunks = undefined;
        reservation.reject();
        resolve(err(edgeErrors.BODY_TOO_SLOW()));
      };
    }
    fill(request, receiving, kept).then(resolve, reject);
  });
}

interface Kept {
  /** Undefined once the request is rejected. */
  chunks: Uint8Array[] | undefined;
}

/** Reads even a rejected body to its end, or else the client could lose the response. */
async function fill(request: Request, receiving: Receiving, kept: Kept): Promise<Chunks> {
  const { limit, declared, reservation } = receiving;
  let reserved = UNCOUNTED_BYTES;
  const reserve = async (bytes: number, isSmall: boolean): Promise<void> => {
    reserved = bytes;
    const lane = isSmall ? "SMALL_BODY" : "LARGE_BODY";
    if ((await reservation?.take({ lane, bytes })) === false) kept.chunks = undefined;
  };
  if (declared !== undefined) {
    await reserve(Math.min(declared, SMALL_BYTES), declared <= SMALL_BYTES);
    if (declared <= SMALL_BYTES && kept.chunks !== undefined) {
      // The platform cuts a body off at its declared length, and reads it much faster in one piece.
      return ok([new Uint8Array(await request.arrayBuffer())]);
    }
  }
  let length = 0;
  for await (const chunk of request.body ?? []) {
    length += chunk.length;
    if (length > limit) return err(edgeErrors.BODY_TOO_LARGE(limit));
    kept.chunks?.push(chunk);
    if (length > reserved && kept.chunks !== undefined)
      await reserve(Math.ceil(length / SMALL_BYTES) * SMALL_BYTES, length <= SMALL_BYTES);
  }
  return kept.chunks === undefined ? noRoom() : ok(kept.chunks);
}

function noRoom(): Checked<never> {
  return err(admissionErrors.OVER_LIMIT(NO_ROOM));
}

/** In protobuf, two bytes can be a value. */
function isBinary({ headers }: Request): boolean {
  const type = headers.get("Message-Content-Type") ?? headers.get("Content-Type");
  return type === "application/x-protobuf";
}

const SEPARATORS = new Uint8Array(256);
for (const character of ",[{") SEPARATORS[character.charCodeAt(0)] = 1;

/** At least the number of JSON values. */
function separatorsIn(chunks: readonly Uint8Array[]): number {
  let count = 0;
  for (const chunk of chunks) {
    for (let at = 0; at < chunk.length; at++) count += SEPARATORS[chunk[at] ?? 0] ?? 0;
  }
  return count;
}
