/** Links that choose the value of one parameter of the URL. */
import { linkWith, useParameters } from "../client/location.ts";

interface TabsProps {
  readonly label: string;
  readonly parameter: string;
  /** Texts by value. The value "" is the default. */
  readonly tabs: Readonly<Record<string, string>>;
  /** For a default that depends on the data, and so has a value of its own. */
  readonly chosen?: string;
}

export function Tabs({ label, parameter, tabs, ...props }: TabsProps) {
  const asked = useParameters().get(parameter) ?? "";
  const chosen = props.chosen ?? asked;
  return (
    <nav class="tabs" aria-label={label}>
      {Object.entries(tabs).map(([value, text]) => (
        <a
          key={value}
          href={linkWith({ [parameter]: value, cursor: undefined })}
          aria-current={value === chosen ? "true" : "false"}
        >
          {text}
        </a>
      ))}
    </nav>
  );
}
