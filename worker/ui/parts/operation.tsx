/** The parts of a dialog that runs one of the SDK's operations, such as a move or a restore. */
import { useEffect, useState } from "hono/jsx/dom";
import type { OperationCallbacks } from "../../sdk/operation.ts";
import { allAgents } from "../client/all-agents.ts";
import { useRead } from "../client/read.ts";
import { fieldValue } from "./dialog.tsx";
import { ReadProblem } from "./loaded.tsx";

/** `log` shows what the operation reports. Closing the dialog interrupts the operation. */
export function useOperation() {
  const [abort] = useState(() => new AbortController());
  const [step, setStep] = useState("");
  const [warnings, setWarnings] = useState<readonly string[]>([]);
  useEffect(() => () => abort.abort(), []);
  const run = async (
    operation: (callbacks: OperationCallbacks) => Promise<string>,
  ): Promise<string> => {
    const unread: string[] = [];
    setWarnings([]);
    setStep("Starting");
    const done = await operation({
      signal: abort.signal,
      onProgress: setStep,
      onWarning(warning) {
        unread.push(`Warning: ${warning}.`);
        setWarnings((old) => [...old, warning]);
      },
      // The dialog's button has confirmed only what was known then.
      confirm: ({ text, affectsOthers }) =>
        (unread.length === 0 && !affectsOthers) ||
        window.confirm([...unread.splice(0), text].join("\n\n")),
    }).finally(() => setStep(""));
    return [done, ...unread].join(" ");
  };
  const log = (
    <div aria-live="polite">
      <Warnings warnings={warnings} />
      <p class="muted">{step}</p>
    </div>
  );
  return { run, log };
}

export function Warnings({ warnings }: { readonly warnings: readonly string[] }) {
  return (
    <div>
      {warnings.map((it) => (
        <p key={it} class="warning">{`Warning: ${it}`}</p>
      ))}
    </div>
  );
}

interface AgentChoiceProps {
  readonly label?: string;
  /** The text of the first option, whose value is empty. */
  readonly placeholder: string;
  readonly exceptId?: string;
  onAgent(id: string): void;
}

export function AgentChoice({
  label = "Machine",
  placeholder,
  exceptId,
  onAgent,
}: AgentChoiceProps) {
  const read = useRead(() => allAgents({ state: ["active"], fields: ["id", "hostname"] }));
  const agents = (read.data ?? []).filter(({ id }) => id !== exceptId);
  return (
    <div>
      <label>
        {label}
        <select onChange={(event) => onAgent(fieldValue(event))}>
          <option value="">{placeholder}</option>
          {agents.map(({ id, hostname }) => (
            <option key={id} value={id}>
              {hostname}
            </option>
          ))}
        </select>
      </label>
      <ReadProblem read={read} what="the machines" />
    </div>
  );
}
