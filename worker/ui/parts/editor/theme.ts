/** The editor's look. It is not in a style sheet, because the first view loads all of those. */
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import type { Extension } from "@codemirror/state";
import { EditorView } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const LINE = "1px solid var(--line)";
const PROSE = { font: `12px / 20px ${getComputedStyle(document.body).fontFamily}` };

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "light-dark(#1f55b5, #82a8f0)" },
  { tag: tags.string, color: "light-dark(#1f6f2e, #8fce8a)" },
  { tag: [tags.labelName, tags.typeName, tags.meta], color: "light-dark(#8a2f8f, #d79be0)" },
  { tag: [tags.comment, tags.punctuation], color: "var(--muted)" },
]);

const frame = EditorView.theme({
  "&": { height: "100%", border: "1px solid var(--field)", borderRadius: "var(--radius)" },
  "&.cm-focused": { outline: "2px solid var(--focus)", outlineOffset: "-1px" },
  ".cm-scroller": { borderRadius: "inherit", font: "12px / 20px var(--mono)" },
  ".cm-content": { padding: "8px 0", caretColor: "var(--text)" },
  ".cm-line": { padding: "0 10px" },
  ".cm-gutters": { border: "0", background: "var(--sunken)", color: "var(--muted)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "36px", padding: "0 8px" },
  ".cm-activeLineGutter": { background: "none", color: "var(--text)" },
  ".cm-lintRange-error": {
    backgroundImage: "none",
    textDecoration: "underline wavy var(--danger) 1px",
    textDecorationSkipInk: "none",
    textUnderlineOffset: "3px",
  },
  ".cm-problem": {
    ...PROSE,
    padding: "2px 8px",
    borderLeft: "2px solid var(--danger)",
    background: "var(--bad)",
    whiteSpace: "normal",
  },
  ".cm-folded": { padding: "0 4px", background: "var(--sunken)", color: "var(--muted)" },
  ".cm-tooltip": {
    border: LINE,
    borderRadius: "var(--radius)",
    background: "var(--surface)",
    boxShadow: "0 4px 16px #0003",
  },
  ".cm-tooltip.cm-tooltip-autocomplete > ul": {
    maxHeight: "248px",
    padding: "4px",
    font: "12px / 20px var(--mono)",
  },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li": {
    display: "flex",
    justifyContent: "space-between",
    gap: "24px",
    padding: "2px 6px",
    borderRadius: "3px",
    lineHeight: "20px",
  },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]": {
    background: "var(--selected)",
    color: "var(--text)",
  },
  ".cm-completionMatchedText": { fontWeight: "700", textDecoration: "none" },
  ".cm-completionDetail": { ...PROSE, color: "var(--muted)" },
  ".cm-tooltip.cm-completionInfo": { padding: "0", whiteSpace: "normal" },
  ".cm-description": { ...PROSE, maxWidth: "360px", padding: "6px 10px" },
});

export const theme: Extension = [frame, syntaxHighlighting(colors)];
