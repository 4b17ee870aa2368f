/** Text that the editor shows among the file's, but that is not part of the file. */
import { WidgetType } from "@codemirror/view";

export class Label extends WidgetType {
  readonly #tag: "div" | "span";
  readonly #className: string;
  readonly #text: string;

  constructor(tag: "div" | "span", className: string, text: string) {
    super();
    this.#tag = tag;
    this.#className = className;
    this.#text = text;
  }

  override eq(other: Label): boolean {
    return other.#className === this.#className && other.#text === this.#text;
  }

  toDOM(): HTMLElement {
    const properties = { className: this.#className, textContent: this.#text };
    return Object.assign(document.createElement(this.#tag), properties);
  }
}
