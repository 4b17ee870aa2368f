/** Reads a secret from a prompt that does not show it, or from piped standard input. */
import { type CommandContext, CommandExit, fail } from "../command.ts";
import { EXIT_INTERRUPTED } from "../exit-code.ts";

const [CTRL_C, CTRL_D, CTRL_U, DELETE] = ["\x03", "\x04", "\x15", "\x7f"];

/** One line from a terminal; all the bytes of a pipe or file. */
export async function readHidden(
  { keyboard, terminal }: CommandContext,
  { prompt, bytesMax }: { readonly prompt: string; readonly bytesMax: number },
): Promise<Uint8Array> {
  if (!keyboard.isTerminal) return await readAll(keyboard.bytes(), bytesMax);
  const input = bounded(keyboard.bytes(), bytesMax);
  const leaveRaw = keyboard.raw();
  try {
    terminal.err(prompt);
    return Buffer.from(await typedLine(input));
  } finally {
    leaveRaw();
    terminal.err("\n");
  }
}

/** Ends the command if there are more than `bytesMax`. */
export async function readAll(
  input: AsyncIterable<Uint8Array>,
  bytesMax: number,
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for await (const piece of bounded(input, bytesMax)) pieces.push(piece);
  return Buffer.concat(pieces);
}

async function* bounded(
  input: AsyncIterable<Uint8Array>,
  bytesMax: number,
): AsyncGenerator<Uint8Array, void> {
  let bytes = 0;
  for await (const piece of input) {
    bytes += piece.length;
    if (bytes > bytesMax) fail(`the input is larger than the limit of ${bytesMax} bytes`);
    yield piece;
  }
}

/** Leaves the input open, which `for await` would not: a closed terminal stays in raw mode. */
async function typedLine(input: AsyncIterator<Uint8Array, void>): Promise<string> {
  const decoder = new TextDecoder();
  const typed: string[] = [];
  for (let read = await input.next(); !read.done; read = await input.next()) {
    for (const key of decoder.decode(read.value, { stream: true })) {
      if (key === CTRL_C) throw new CommandExit("canceled; nothing was changed", EXIT_INTERRUPTED);
      if (key === "\r" || key === "\n" || key === CTRL_D) return typed.join("");
      if (key === DELETE || key === "\b") typed.pop();
      else if (key === CTRL_U) typed.length = 0;
      else typed.push(key);
    }
  }
  return typed.join("");
}
