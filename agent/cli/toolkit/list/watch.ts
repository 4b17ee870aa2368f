/** `--watch`: a terminal shows the latest output, and a pipe gets each version that differs. */

import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import type { CommandContext } from "../command.ts";
import { errorText } from "../terminal/error-line.ts";
import { paint, printable } from "../terminal/print.ts";
import { drawScreen, takeScreen } from "../terminal/screen.ts";
import { changes } from "./changes.ts";

export const watchFlag = {
  watch: { kind: "switch", short: "w", help: "keep the output up to date until Ctrl-C" },
} as const;

type Print = (context: CommandContext) => Promise<unknown>;
type Printed = Record<"out" | "err", string>;

export async function watchOutput(
  context: CommandContext,
  types: readonly string[],
  print: Print,
): Promise<number> {
  const { terminal, keyboard, operator } = context;
  const stop = new AbortController();
  const isScreen = keyboard.size() !== undefined && context.environment.TERM !== "dumb";
  let last: Printed | undefined;
  const draw = (): void => void (isScreen && last && drawScreen(terminal, fitted(context, last)));
  const undo = [
    context.onInterrupt(() => stop.abort()),
    keyboard.onResize(draw),
    ...(isScreen ? [takeScreen(terminal)] : []),
  ];
  try {
    for await (const _ of changes(operator, types, stop.signal)) {
      const now = await abortable(captured(context, print), stop.signal).catch((error: unknown) => {
        if (last === undefined || !SchedulerError.is(error) || !error.retryable) throw error;
        return {
          out: last.out,
          err: `rimrock: cannot refresh, showing old data: ${printable(errorText(error))}\n`,
        };
      });
      for (const stream of ["out", "err"] as const)
        if (!isScreen && now[stream] !== last?.[stream]) terminal[stream](now[stream]);
      last = now;
      draw();
    }
  } catch (error) {
    if (!stop.signal.aborted) throw error;
  } finally {
    for (const step of undo) step();
  }
  return 0;
}

export async function captured(context: CommandContext, print: Print): Promise<Printed> {
  const printed = { out: "", err: "" };
  const writer =
    (stream: keyof Printed) =>
    (text: string | Uint8Array): void => {
      printed[stream] += Buffer.from(text).toString();
    };
  await print({
    ...context,
    terminal: { colour: context.terminal.colour, out: writer("out"), err: writer("err") },
  });
  return printed;
}

function fitted({ terminal, keyboard }: CommandContext, { out, err }: Printed): readonly string[] {
  const lines = (err + out).trimEnd().split("\n");
  const room = (keyboard.size()?.rows || 24) - 1;
  const more = lines.length > room ? `${formatCount(lines.length - room, "more line")}; ` : "";
  return [...lines.slice(0, room), paint(terminal, "dim", `${more}press Ctrl-C to exit`)];
}
