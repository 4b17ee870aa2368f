/** The terminal emulator. It is larger than the rest of the UI, so it loads on demand. */
import "@xterm/xterm/css/xterm.css";
import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import type { TaskRecord } from "../../../protocol/records/records.ts";
import { errorOf } from "../../client/read.ts";
import { Shell } from "./shell.ts";

export function openScreen(element: HTMLElement, task: TaskRecord, signal: AbortSignal): void {
  const { fontFamily, backgroundColor: background } = getComputedStyle(element);
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    screenReaderMode: true,
    minimumContrastRatio: 4.5,
    theme: { background },
  });
  const fit = new FitAddon();
  const sizes = new ResizeObserver(() => fit.fit());
  const size = () => ({ rows: terminal.rows, columns: terminal.cols });
  let shell: Shell | undefined;
  const start = async (): Promise<void> => {
    shell = new Shell(task, signal);
    const end = await shell
      .run(size(), (bytes) => new Promise((resolve) => terminal.write(bytes, resolve)))
      .catch((thrown: unknown) => `Lost the connection to the shell: ${errorOf(thrown).message}`);
    shell = undefined;
    if (!signal.aborted) terminal.writeln(`\r\n${end}\r\nPress Enter to open a new shell.`);
  };
  terminal.loadAddon(fit);
  terminal.open(element);
  fit.fit();
  sizes.observe(element);
  terminal.attachCustomKeyEventHandler(({ key, shiftKey }) => !(key === "Tab" && shiftKey));
  terminal.onData((text) => (shell ? shell.type(text) : text === "\r" && void start()));
  terminal.onResize(() => shell?.resize(size()));
  terminal.writeln("Press Enter to open a shell in this task.");
  terminal.focus();
  addEventListener("beforeunload", (event) => shell && event.preventDefault(), { signal });
  signal.addEventListener("abort", () => {
    sizes.disconnect();
    terminal.dispose();
  });
}
