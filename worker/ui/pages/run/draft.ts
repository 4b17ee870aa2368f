/** The text of the run that is being written. It lasts as long as the tab. */
import { draftOf } from "../../client/preferences.ts";

export const draftText = draftOf("run", '{\n  "command": ""\n}');

export function setDraft(draft: object): void {
  draftText.set(JSON.stringify(draft, null, 2));
}
