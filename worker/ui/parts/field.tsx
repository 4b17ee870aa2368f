/** A labelled text field. It keeps what is typed, whatever is drawn anew around it. */
import { useLayoutEffect, useRef } from "hono/jsx/dom";
import { fieldValue } from "./dialog.tsx";

interface FieldProps {
  readonly label: string;
  readonly initial?: string;
  readonly hint?: string;
  readonly isSecret?: boolean;
  /** A single-line field would drop the line breaks of `initial`. */
  readonly isMultiline?: boolean;
  onText(text: string): void;
}

export function Field({ label, initial = "", hint, isSecret, isMultiline, onText }: FieldProps) {
  const input = useRef<HTMLInputElement & HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    if (input.current) input.current.value = initial;
  }, []);
  const common = {
    ref: input,
    placeholder: hint,
    onInput: (event: Event) => onText(fieldValue(event)),
  };
  return isMultiline ? (
    <label class="field">
      {label}
      <textarea {...common} rows={2} spellcheck={false} />
    </label>
  ) : (
    <label class="field">
      {label}
      <input {...common} type={isSecret ? "password" : "text"} />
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
