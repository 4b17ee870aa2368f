/** Ids and commands that one click copies. */

import { shellLine } from "../../std/shell-words.ts";
import { PREFIX } from "../client/links.ts";
import { notify } from "./notice.tsx";

/** The clipboard API does not exist on plain http, and this way works everywhere. */
export function copy(text: string): void {
  const fill = (event: ClipboardEvent): void => {
    event.clipboardData?.setData("text/plain", text);
    event.preventDefault();
    event.stopPropagation();
  };
  document.addEventListener("copy", fill, true);
  const isCopied = document.execCommand("copy");
  document.removeEventListener("copy", fill, true);
  if (isCopied) notify("Copied");
  else if (!isSecureContext) notify(REFUSED);
  else
    navigator.clipboard.writeText(text).then(
      () => notify("Copied"),
      () => notify(REFUSED),
    );
}

const REFUSED = "The browser does not allow copying. Select the text instead.";

/** Ids of one cluster begin alike, so a long one shows its end. */
export function Id({ id }: { readonly id: string }) {
  return (
    <button type="button" class="copy id" title={`Copy ${id}`} onClick={() => copy(id)}>
      {id.length > 24 ? `…${id.slice(-12)}` : id}
    </button>
  );
}

export function Copyable({ text }: { readonly text: string }) {
  return (
    <button type="button" class="copy" title="Copy" onClick={() => copy(text)}>
      {text}
    </button>
  );
}

/** `words` follow `rimrock`. */
export function Command({ words }: { readonly words: readonly string[] }) {
  const cluster = PREFIX ? ["--cluster", PREFIX.slice("/c/".length)] : [];
  const end = words.includes("--") ? words.indexOf("--") : words.length;
  return <Copyable text={shellLine(["rimrock", ...words.toSpliced(end, 0, ...cluster)])} />;
}
