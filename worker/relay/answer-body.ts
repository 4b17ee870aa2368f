/** Queues an agent's answer for its caller. A stream's own queue hides its size once closed. */
export class AnswerBody {
  readonly stream: ReadableStream<Uint8Array>;
  readonly #onRead: () => void;
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #end: { readonly error?: Error } | undefined;
  /** The reader waits for more. */
  #wake: (() => void) | undefined;

  /** `onRead`: the caller has read a chunk. `onCancel`: it will not read the rest. */
  constructor({
    onRead,
    onCancel,
  }: { readonly onRead: () => void; readonly onCancel: () => void }) {
    this.#onRead = onRead;
    this.stream = new ReadableStream<Uint8Array>(
      {
        pull: (controller) => this.#pull(controller),
        cancel: () => {
          this.#chunks = [];
          this.#bytes = 0;
          onCancel();
        },
      },
      { highWaterMark: 0 },
    );
  }

  /** In bytes. */
  get unread(): number {
    return this.#bytes;
  }

  push(data: Uint8Array): void {
    if (data.byteLength === 0 || this.#end !== undefined) return;
    this.#chunks.push(data);
    this.#bytes += data.byteLength;
    this.#wake?.();
  }

  /** Ends the stream after the queued chunks. */
  close(): void {
    this.#end ??= {};
    this.#wake?.();
  }

  /** Drops the unread chunks. Ends with `lastWords` if given, or else with the error. */
  breakOff(error: Error, lastWords?: Uint8Array): void {
    this.#chunks = lastWords === undefined ? [] : [lastWords];
    this.#bytes = lastWords?.byteLength ?? 0;
    this.#end = lastWords === undefined ? { error } : {};
    this.#wake?.();
  }

  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    while (this.#chunks.length === 0 && this.#end === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
      this.#wake = undefined;
    }
    const chunk = this.#chunks.shift();
    if (chunk !== undefined) {
      this.#bytes -= chunk.byteLength;
      controller.enqueue(chunk);
      this.#onRead();
    } else if (this.#end?.error !== undefined) controller.error(this.#end.error);
    else controller.close();
  }
}
