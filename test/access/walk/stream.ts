/** Collects the events of a framework's or an operator's stream. */
import { RecordDecoder } from "../../../worker/protocol/wire/record-io.ts";

type Event = ReturnType<typeof JSON.parse>;

export class Stream {
  readonly id: string;
  readonly events: Event[] = [];
  /** Resolves at the first event, or at the end. */
  readonly opened: Promise<void>;
  readonly ended: Promise<void>;
  readonly #taken = new Set<Event>();
  #hasEnded = false;
  #wake = (): void => {};

  constructor(answer: Response) {
    this.id = answer.headers.get("Mesos-Stream-Id") ?? "";
    this.opened = this.#news();
    this.ended = Promise.allSettled([this.#read(answer)]).then(() => {
      this.#hasEnded = true;
      this.#wake();
    });
  }

  get frameworkId(): string {
    return this.events[0]?.subscribed?.framework_id?.value ?? "";
  }

  /** Why a subscription was refused. */
  get error(): string | undefined {
    return this.events[0]?.error?.message;
  }

  /** The first event of this type that no earlier call has returned. */
  async next(type: string): Promise<Event> {
    for (;;) {
      const event = this.events.find((each) => each.type === type && !this.#taken.has(each));
      this.#taken.add(event);
      if (event !== undefined) return event;
      if (this.#hasEnded) throw new Error(`no ${type} in ${JSON.stringify(this.events)}`);
      await this.#news();
    }
  }

  #news(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  async #read({ body }: Response): Promise<void> {
    const decoder = new RecordDecoder(1 << 24);
    for await (const chunk of body ?? []) {
      for (const record of decoder.push(chunk).records) {
        this.events.push(JSON.parse(Buffer.from(record).toString()));
        this.#wake();
      }
    }
  }
}
