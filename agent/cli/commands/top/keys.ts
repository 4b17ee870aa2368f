/** One reader of the keyboard, which `rimrock top` lends to the commands that it runs. */
import { emitKeypressEvents, type Key } from "node:readline";
import { PassThrough } from "node:stream";
import type { Keyboard } from "../../toolkit/command.ts";

export class Keys {
  readonly #own = new PassThrough();
  #lent: PassThrough | undefined;

  /** Names keys like "j", "G", "enter" or "ctrl-k". The end of the input counts as Ctrl-C. */
  constructor(keyboard: Keyboard, onKey: (key: string) => void) {
    emitKeypressEvents(this.#own);
    this.#own.on("keypress", (text: string | undefined, { name = "", ctrl, shift }: Key) => {
      if (ctrl) onKey(`ctrl-${name}`);
      else if (shift && name === "tab") onKey("shift-tab");
      else onKey(text && !/\p{Cc}/u.test(text) ? text : name.replace("return", "enter"));
    });
    const pump = async (): Promise<void> => {
      for await (const bytes of keyboard.bytes()) {
        // Node would wait half a second for the rest of an escape sequence.
        if (!this.#lent && bytes.length === 1 && bytes[0] === 0x1b) onKey("escape");
        else (this.#lent ?? this.#own).write(bytes);
      }
    };
    const end = (): void => onKey("ctrl-c");
    pump().then(end, end);
  }

  lend(): AsyncIterable<Uint8Array> {
    this.#lent = new PassThrough();
    return this.#lent;
  }

  takeBack(): void {
    this.#lent?.end();
    this.#lent = undefined;
  }
}
