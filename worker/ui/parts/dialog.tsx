/** Modal dialogs. The browser traps the focus, closes on Escape, and returns the focus. */
import { type Child, useState } from "hono/jsx/dom";
import { createRoot } from "hono/jsx/dom/client";
import { currentUrl } from "../client/location.ts";
import { errorOf } from "../client/read.ts";
import { Command } from "./copy.tsx";
import { Problem } from "./loaded.tsx";
import { notify } from "./notice.tsx";

export function openDialog(title: string, content: Child): void {
  closeDialog();
  const dialog = document.body.appendChild(document.createElement("dialog"));
  const root = createRoot(dialog);
  const forget = currentUrl.subscribe(() => dialog.close());
  dialog.ariaLabel = title;
  dialog.onclose = () => {
    forget();
    root.unmount();
    dialog.remove();
  };
  root.render(
    <div>
      <h2>{title}</h2>
      {content}
    </div>,
  );
  dialog.showModal();
}

export function closeDialog(): void {
  document.querySelector<HTMLDialogElement>("dialog[open]")?.close();
}

interface ConfirmProps {
  /** The button's text, which names the number: "Kill 3 tasks". */
  readonly label: string;
  readonly isDestructive?: boolean;
  /** False until the fields are valid and the consequence is shown. */
  readonly isReady?: boolean;
  /** What must be typed first. */
  readonly typed?: string;
  readonly command?: readonly string[];
  /** Resolves with the sentence that reports success. A failure keeps the dialog open. */
  act(): Promise<string>;
  readonly children?: Child;
}

/** The content of a dialog that changes something. */
export function Confirm({
  label,
  isDestructive,
  isReady = true,
  typed = "",
  command,
  act,
  children,
}: ConfirmProps) {
  const [outcome, setOutcome] = useState<Error | "BUSY" | undefined>(undefined);
  const [text, setText] = useState("");
  const submit = (event: Event): void => {
    event.preventDefault();
    const dialog = event.target instanceof Element ? event.target.closest("dialog") : null;
    setOutcome("BUSY");
    act()
      .then(notify)
      .then(
        () => dialog?.close(),
        (thrown: unknown) => setOutcome(errorOf(thrown)),
      );
  };
  return (
    <form onSubmit={submit}>
      <div>{children}</div>
      {typed && (
        <label>
          <span>
            Type <code>{typed}</code> to confirm
          </span>
          <input autocomplete="off" onInput={(event) => setText(fieldValue(event))} />
        </label>
      )}
      {outcome instanceof Error && <Problem error={outcome} />}
      {command && (
        <p>
          <Command words={command} />
        </p>
      )}
      <div class="buttons">
        <button type="button" onClick={closeDialog}>
          Cancel
        </button>
        <button
          type="submit"
          class={isDestructive ? "primary danger" : "primary"}
          disabled={!isReady || outcome === "BUSY" || (typed !== "" && text.trim() !== typed)}
        >
          {label}
        </button>
      </div>
    </form>
  );
}

export function fieldValue({ target }: Event): string {
  return target && "value" in target ? String(target.value) : "";
}
