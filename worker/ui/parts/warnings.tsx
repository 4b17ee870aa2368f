/** The consequences of an action, in its dialog. */

export function Warnings({ texts = [] }: { readonly texts: readonly string[] | undefined }) {
  return (
    <div>
      {texts.map((text) => (
        <p key={text} class="warning">
          {text}
        </p>
      ))}
    </div>
  );
}
