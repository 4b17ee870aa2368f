/** JSON that is written as its reader pulls it, so that no large answer is ever in memory whole. */

const CHUNK_LENGTH = 64 * 1024;

/** The text of one JSON value. It can be read once. */
class LazyJson {
  readonly pieces: Iterable<string>;

  constructor(pieces: Iterable<string>) {
    this.pieces = pieces;
  }
}

/** `show` runs later, when the state may have changed. It may return a lazy value. */
export function lazyList<Item>(items: readonly Item[], show: (item: Item) => unknown): LazyJson {
  return new LazyJson(listPieces(items, show));
}

/**
 * An object whose `fields` may be lazy. The fields of `plainParts` come before them: joining their
 * texts is much faster than merging large objects.
 */
export function lazyRecord(fields: object, plainParts: readonly object[] = []): LazyJson {
  return new LazyJson(recordPieces(fields, plainParts));
}

export function piecesOf(value: unknown): Iterable<string> {
  return value instanceof LazyJson ? value.pieces : [JSON.stringify(value)];
}

/** A short text is sent whole, with its length. */
export function bodyOf(pieces: Iterable<string>): string | ReadableStream<Uint8Array> {
  const rest = pieces[Symbol.iterator]();
  const first = nextChunk(rest);
  if (first.length < CHUNK_LENGTH) return first;
  const encoder = new TextEncoder();
  return new ReadableStream({
    start: (controller) => controller.enqueue(encoder.encode(first)),
    pull(controller) {
      const chunk = nextChunk(rest);
      if (chunk === "") controller.close();
      else controller.enqueue(encoder.encode(chunk));
    },
  });
}

function nextChunk(pieces: Iterator<string>): string {
  let chunk = "";
  while (chunk.length < CHUNK_LENGTH) {
    const next = pieces.next();
    if (next.done) break;
    chunk += next.value;
  }
  return chunk;
}

function* listPieces<Item>(items: readonly Item[], show: (item: Item) => unknown) {
  yield "[";
  for (const [index, item] of items.entries()) {
    if (index > 0) yield ",";
    yield* piecesOf(show(item));
  }
  yield "]";
}

function* recordPieces(fields: object, plainParts: readonly object[]) {
  const texts = plainParts.map((part) => JSON.stringify(part).slice(1, -1));
  const head = texts.filter((text) => text !== "").join(",");
  yield `{${head}`;
  let comma = head && ",";
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    yield `${comma}${JSON.stringify(name)}:`;
    yield* piecesOf(value);
    comma = ",";
  }
  yield "}";
}
