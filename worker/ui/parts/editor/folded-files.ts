/** A stored definition holds its `files` in base64. Unfolded, one would fill the editor. */
import { type Extension, StateField, type Text } from "@codemirror/state";
import { Decoration, type DecorationSet, EditorView } from "@codemirror/view";
import { formatBytes } from "../../../std/readable.ts";
import { Label } from "./label.ts";

function foldsIn(file: Text): DecorationSet {
  const found = [...file.toString().matchAll(/(?<=;base64,|base64: )[\w+/=]{80,}/g)];
  return Decoration.set(
    found.map(({ index, 0: { length } }) => {
      const widget = new Label("span", "cm-folded", `… ${formatBytes(Math.floor(length * 0.75))}`);
      return Decoration.replace({ widget }).range(index, index + length);
    }),
  );
}

export const foldedFiles: Extension = StateField.define<DecorationSet>({
  create: ({ doc }) => foldsIn(doc),
  update: (before, { docChanged, newDoc }) => (docChanged ? foldsIn(newDoc) : before),
  provide: (field) => [
    EditorView.decorations.from(field),
    EditorView.atomicRanges.of(({ state }) => state.field(field)),
  ],
});
