/** The tab with the definition of a service or job. The parameter `form` chooses the long form. */
import { linkWith, useParameters } from "../client/location.ts";
import { useRead } from "../client/read.ts";
import { writtenFile } from "../client/written-file.ts";
import { copy } from "./copy.tsx";
import { Loaded } from "./loaded.tsx";
import { Section } from "./page.tsx";

/** A file's content would fill the page. A copy has all of it. */
const CONTENT = /(?<=(?:;base64,|base64: )[\w+/]{40})[\w+/=]{40,}/g;

interface DefinitionProps {
  readonly noun: "service" | "job";
  readonly name: string;
  readonly definition: object;
}

export function Definition({ noun, name, definition }: DefinitionProps) {
  const isLong = useParameters().get("form") === "long";
  const long = JSON.stringify(definition, null, 2);
  const read = useRead(
    async () => {
      if (isLong) return long;
      const [file, { yamlOf }] = await Promise.all([
        writtenFile(noun, name),
        import("../../sdk/write-yaml.ts"),
      ]);
      return yamlOf(file);
    },
    { keys: [long, isLong] },
  );
  const aside = (
    <span class="words">
      <a href={linkWith({ form: isLong ? "" : "long" })}>{isLong ? "Short form" : "All fields"}</a>
      <button
        type="button"
        class="link"
        disabled={!read.isCurrent || read.data === undefined}
        onClick={() => copy(read.data ?? "")}
      >
        Copy the definition
      </button>
    </span>
  );
  return (
    <Section title="Definition" aside={aside}>
      <Loaded
        read={read}
        what="the definition"
        show={(text) => <pre class="definition">{text.replace(CONTENT, "…")}</pre>}
      />
    </Section>
  );
}
