/** Links that choose the value of one parameter of the URL. */
import { linkWith, useParameters } from "../client/location.ts";

interface TabsProps {
  readonly label: string;
  readonly parameter: string;
  /** Texts by value. The value "" is the default. */
  readonly tabs: Readonly<Record<string, string>>;
}

export function Tabs({ label, parameter, tabs }: TabsProps) {
  const chosen = useParameters().get(parameter) ?? "";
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
