/** A labelled text field. It keeps what is typed, whatever is drawn anew around it. */
import { useLayoutEffect, useRef } from "hono/jsx/dom";
import { fieldValue } from "./dialog.tsx";

interface FieldProps {
  readonly label: string;
  readonly initial?: string | undefined;
  readonly hint?: string | undefined;
  readonly isSecret?: boolean;
  onText(text: string): void;
}

export function Field({ label, initial = "", hint, isSecret, onText }: FieldProps) {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (input.current) input.current.value = initial;
  }, []);
  return (
    <label class="field">
      {label}
      <input
        ref={input}
        type={isSecret ? "password" : "text"}
        placeholder={hint}
        onInput={(event) => onText(fieldValue(event))}
      />
    </label>
  );
}

interface FileFieldProps {
  readonly label: string;
  onFile(file: File | undefined): void;
}

export function FileField({ label, onFile }: FileFieldProps) {
  const choose = ({ target }: Event): void =>
    onFile(target instanceof HTMLInputElement ? target.files?.[0] : undefined);
  return (
    <label class="field">
      {label}
      <input type="file" onInput={choose} />
    </label>
  );
}
