/** Virtual time that stands still during real work, and the trace that a failure prints. */
import { Environment } from "../../../agent/testing/hosts/environment.ts";
import { afterPromises } from "../../../agent/testing/real-work.ts";

const START_MS = Date.parse("2026-01-01T00:00:00Z");
const CRYPTO_METHODS = ["digest", "importKey", "deriveKey", "sign", "verify", "encrypt", "decrypt"];

export class DataWorld extends Environment {
  readonly lines: string[] = [];
  hostCpus = 16_384;
  readonly #realWork: (() => Promise<void>)[] = [];

  readonly timing = {
    random: () => this.dice("client").next(),
    clock: {
      now: () => this.clock.nowMs,
      after: (ms: number, action: () => void) => {
        const timer = this.clock.after(ms, action);
        return () => void Object.assign(timer, { cancelled: true });
      },
    },
  };

  fault = () => false;
  delayMs = (name: string) => this.between(name, 1, 40);
  wallMs = () => this.clock.nowMs;
  /** The hosts' own lines would bury those of the user. */
  trace(): void {}

  note(text: string): void {
    this.lines.push(`${((this.clock.nowMs - START_MS) / 1_000).toFixed(1).padStart(7)} ${text}`);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.clock.after(ms, resolve));
  }

  /** Time stands still during `work`, which must not wait for other real work. */
  real<Value>(work: () => Promise<Value>): Promise<Value> {
    return new Promise((...settle) => this.#realWork.push(() => work().then(...settle)));
  }

  /** Lets time pass until `main` has ended. */
  async run(main: () => Promise<void>): Promise<void> {
    const { clock } = this;
    const restoreGlobals = this.#captureRealWork();
    let isDone = false;
    clock.nowMs = START_MS;
    main().then(
      () => (isDone = true),
      (thrown) => clock.fail(thrown),
    );
    try {
      for (await undefined; !isDone;) {
        await afterPromises();
        const failure = clock.takeFailure();
        if (failure) throw failure.thrown;
        if (this.#realWork.length > 0) await this.#realWork.shift()();
        else {
          clock.nowMs = clock.nextMs;
          if (clock.nowMs > START_MS + 6 * 3_600_000) throw new Error("a command never ended");
          clock.runDue();
        }
      }
    } finally {
      restoreGlobals();
    }
  }

  /** Returns the trace. A failure has the seed and the trace in its message. */
  async traceOf(seed: number, main: () => Promise<void>): Promise<readonly string[]> {
    await this.run(main).catch((cause) => {
      const message = `seed ${seed}: ${cause.message ?? cause}\n${this.lines.join("\n")}`;
      throw new Error(message, { cause });
    });
    return this.lines;
  }

  /** WebCrypto and gzip run in other threads, whose speed must not change the order of events. */
  #captureRealWork(): () => void {
    const { DecompressionStream } = globalThis;
    globalThis.DecompressionStream = class extends TransformStream {
      constructor(_format: string) {
        super();
      }
    };
    for (const name of CRYPTO_METHODS) {
      const real = crypto.subtle[name].bind(crypto.subtle);
      crypto.subtle[name] = (...args) => this.real(() => real(...args));
    }
    return () => {
      globalThis.DecompressionStream = DecompressionStream;
      for (const name of CRYPTO_METHODS) delete crypto.subtle[name];
    };
  }
}
