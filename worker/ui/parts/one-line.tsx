/** A cell's text that is cut to keep its row one line high. It takes the room that is left. */
import "./one-line.css";

export function OneLine({ text }: { readonly text: string }) {
  return (
    <span class="one-line" title={text}>
      {text}
    </span>
  );
}
