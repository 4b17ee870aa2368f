/** The frame of a page and its sections. */
import { type Child, useEffect } from "hono/jsx/dom";
import type { IconNode } from "lucide";
import { type Action, useActions } from "../client/actions.ts";
import { Store } from "../client/store.ts";
import { Command } from "./copy.tsx";
import { Icon } from "./icon.tsx";

/** For the breadcrumbs: a URL names most objects only by ID. */
export const pageTitle = new Store("");

type Labeled = Readonly<Record<string, Child>>;

export interface PageAction extends Action {
  /** The button's text: "Drain…". */
  readonly label: string;
  readonly isDestructive?: boolean;
  /** Goes into the menu behind the other buttons. */
  readonly isRare?: boolean;
}

interface PageProps {
  /** The name of the object or list. */
  readonly title: string;
  /** The object's `State`. */
  readonly badge?: Child;
  /** The key facts, in a strip below the title. */
  readonly properties?: Labeled;
  /** One line below the title. */
  readonly summary?: Child;
  /** The words after `rimrock` that show the same. */
  readonly command: readonly string[];
  /** Each is a button, a key, and an entry of the palette. */
  readonly actions?: readonly PageAction[];
  readonly children?: Child;
}

export function Page(props: PageProps) {
  const { title, badge, summary, properties, command, actions = [], children } = props;
  const rare = actions.filter(({ isRare }) => isRare);
  useActions(actions);
  useEffect(() => {
    document.title = `${title} · Rimrock`;
    pageTitle.set(title);
  }, [title]);
  return (
    <div class="page">
      <header class="page-head">
        <div class="page-title">
          <h1>{title}</h1>
          <span class="badge">{badge}</span>
        </div>
        <Command words={command} />
        <div class="page-actions">
          {actions.filter(({ isRare }) => !isRare).map(buttonOf)}
          {rare.length > 0 && (
            <button key="more" type="button" class="more" popovertarget="more-actions">
              More
            </button>
          )}
        </div>
        <div id="more-actions" class="panel" popover="auto">
          {rare.map(buttonOf)}
        </div>
        <p class="summary">{summary}</p>
      </header>
      <LabeledList kind="properties" values={properties ?? {}} />
      {children}
    </div>
  );
}

function buttonOf({ label, isDestructive, run }: PageAction): Child {
  return (
    <button key={label} type="button" class={isDestructive ? "danger" : ""} onClick={() => run()}>
      {label}
    </button>
  );
}

export function Section({
  title,
  aside,
  children,
}: {
  readonly title: Child;
  readonly aside?: Child;
  readonly children?: Child;
}) {
  return (
    <section>
      <div class="section-head">
        <h2>{title}</h2>
        {aside}
      </div>
      <div class="section-body">{children}</div>
    </section>
  );
}

export function Facts({ facts }: { readonly facts: Labeled }) {
  return <LabeledList kind="facts" values={facts} />;
}

/** Leaves out names without a value. */
function LabeledList({ kind, values }: { readonly kind: string; readonly values: Labeled }) {
  const given = Object.entries(values).filter(([, value]) => value || value === 0);
  return (
    <dl class={kind}>
      {given.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

interface EmptyProps {
  readonly icon?: IconNode;
  /** "No services". With a title it stands for a whole list; without, for a few rows. */
  readonly title?: string;
  readonly command?: readonly string[];
  readonly children?: Child;
}

/** One sentence where the first row would be, and the command that would make one. */
export function Empty({ icon, title, command, children }: EmptyProps) {
  return (
    <div class={title ? "empty titled" : "empty"}>
      {icon && <Icon of={icon} />}
      <div>
        {title && <strong>{title}</strong>}
        <p>
          {children} {command && <Command words={command} />}
        </p>
      </div>
    </div>
  );
}
