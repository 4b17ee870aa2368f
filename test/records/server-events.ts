/** Reads server-sent events from a response. */
import { createParser, type EventSourceMessage } from "eventsource-parser";

export class ServerEvents {
  readonly messages: EventSourceMessage[] = [];
  readonly ended: Promise<void>;
  isEnded = false;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;

  constructor(response: Response) {
    if (!response.ok || response.body === null) throw new Error(`no stream: ${response.status}`);
    this.#reader = response.body.getReader();
    this.ended = this.#read()
      .catch(() => {})
      .then(() => {
        this.isEnded = true;
      });
  }

  get events() {
    return this.messages
      .filter(({ event }) => event === undefined)
      .map(({ data }) => JSON.parse(data));
  }

  get types(): string[] {
    return this.events.map(({ type }) => type);
  }

  close(): Promise<void> {
    return this.#reader.cancel();
  }

  async #read(): Promise<void> {
    const parser = createParser({ onEvent: (message) => this.messages.push(message) });
    const decoder = new TextDecoder();
    for (let read = await this.#reader.read(); !read.done; read = await this.#reader.read()) {
      parser.feed(decoder.decode(read.value, { stream: true }));
    }
  }
}

/** What the stream has without waiting for new events. In memory that takes no timer. */
export async function presentEvents(response: Response): Promise<string> {
  const stream = new ServerEvents(response);
  await new Promise((resolve) => setTimeout(resolve, 0));
  await stream.close();
  return JSON.stringify(stream.events);
}
