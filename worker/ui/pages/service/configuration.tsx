/** What a service runs, and the rules for placing and updating it. */

import type { Service } from "../../../protocol/services/answers.ts";
import { constraintsOf, dependenciesOf } from "../../../protocol/services/run-spec.ts";
import { isComposeLabel } from "../../../protocol/services/volumes.ts";
import { serviceLink } from "../../client/links.ts";
import { linkWith } from "../../client/location.ts";
import { Copyable } from "../../parts/copy.tsx";
import { Facts, Section } from "../../parts/page.tsx";
import { Tag } from "../../parts/tag.tsx";
import { programsOf, updateText } from "../../text/service-definition.ts";

export function Configuration({ service: { definition, labels } }: { readonly service: Service }) {
  const programs = programsOf(definition).flatMap(({ container, image, command }) => [
    [container ? `Image of ${container}` : "Image", image && <Copyable text={image} />],
    [
      container ? `Command of ${container}` : "Command",
      command && (
        <code class="clamped" title={command}>
          {command}
        </code>
      ),
    ],
  ]);
  const dependencies = dependenciesOf(definition);
  return (
    <Section
      title="Configuration"
      aside={<a href={linkWith({ tab: "definition" })}>Full definition</a>}
    >
      <Facts
        facts={{
          ...Object.fromEntries(programs),
          User: definition.user,
          Network: definition.networks
            .map(({ mode, name }) => name ?? mode.replace("container/", ""))
            .join(", "),
          Placement: tags(constraintsOf(definition).map((words) => words.join(" "))),
          Updates: updateText(definition),
          "Depends on": dependencies.length > 0 && (
            <span class="words">
              {dependencies.map((id) => (
                <a href={serviceLink("", { group: id })}>{id}</a>
              ))}
            </span>
          ),
          Labels: tags(
            Object.entries(labels).flatMap((pair) =>
              isComposeLabel(pair[0]) ? [] : pair.join("="),
            ),
          ),
        }}
      />
    </Section>
  );
}

function tags(texts: readonly string[]) {
  return (
    texts.length > 0 && (
      <span class="words">
        {texts.map((text) => (
          <Tag>{text}</Tag>
        ))}
      </span>
    )
  );
}
