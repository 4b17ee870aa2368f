/** The page of one service or job: its state, key facts, actions, and a tab for each view. */
import "./tabbed-page.css";
import type { Child } from "hono/jsx/dom";
import { SchedulerError } from "../../sdk/error.ts";
import { useActions } from "../client/actions.ts";
import { pageLink } from "../client/links.ts";
import { linkWith, navigate, useParameters } from "../client/location.ts";
import type { Read } from "../client/read.ts";
import { Definition } from "./definition.tsx";
import { Loaded } from "./loaded.tsx";
import { Empty, Page, type PageAction } from "./page.tsx";
import { Tabs } from "./tabs.tsx";

export interface TabView<Thing> {
  /** Its value in the URL; "" for the first. */
  readonly tab: string;
  readonly title: string;
  readonly key: string;
  /** The words of its command without the noun and the name. */
  readonly words: readonly string[];
  show(thing: Thing): Child;
}

interface TabbedProps<Thing> {
  readonly noun: "service" | "job";
  readonly name: string;
  readonly read: Read<Thing>;
  /** A view of the definition follows them. */
  readonly views: readonly TabView<Thing>[];
  badgeOf(thing: Thing): Child;
  propertiesOf(thing: Thing): Readonly<Record<string, Child>>;
  actionsOf(thing: Thing): readonly PageAction[];
}

interface Defined {
  readonly definition: object;
}

export function TabbedPage<Thing extends Defined>({
  noun,
  name,
  read,
  ...props
}: TabbedProps<Thing>) {
  const parameters = useParameters();
  const definitionView: TabView<Defined> = {
    tab: "definition",
    title: "Definition",
    key: "y",
    words: ["show", parameters.get("form") === "long" ? "--definition" : "--yaml"],
    show: ({ definition }) => <Definition noun={noun} name={name} definition={definition} />,
  };
  const views = [...props.views, definitionView];
  const chosen = parameters.get("tab");
  const view = views.find(({ tab }) => tab === chosen) ?? views[0] ?? definitionView;
  const isUnknown = SchedulerError.is(read.error, "NOT_FOUND");
  const thing = isUnknown ? undefined : read.data;
  useActions(
    views.map(({ tab, title, key }) => ({
      title: `Show the ${noun}'s ${title.toLowerCase()}`,
      keys: [key],
      run: () => navigate(linkWith({ tab })),
    })),
  );
  const show = (shown: Thing) => (
    <div>
      <Tabs
        label={`Views of this ${noun}`}
        parameter="tab"
        tabs={Object.fromEntries(views.map(({ tab, title }) => [tab, title]))}
      />
      <div key={`view ${view.tab}`}>{view.show(shown)}</div>
    </div>
  );
  return (
    <Page
      title={name}
      badge={thing && props.badgeOf(thing)}
      properties={thing && props.propertiesOf(thing)}
      command={[noun, ...view.words.toSpliced(1, 0, name)]}
      actions={thing ? props.actionsOf(thing) : []}
    >
      <div class="tabbed-page">
        {isUnknown ? (
          <Empty>
            {`There is no such ${noun}, or you do not have permission to view it. `}
            <a href={pageLink(`${noun}s`)}>{`All ${noun}s`}</a>
          </Empty>
        ) : (
          <Loaded read={read} what={`the ${noun}`} show={show} />
        )}
      </div>
    </Page>
  );
}
