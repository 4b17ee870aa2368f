/** The frame of a page and its sections. */
import { type Child, useEffect } from "hono/jsx/dom";
import { type Action, useActions } from "../client/actions.ts";
import { Command } from "./copy.tsx";

export interface PageAction extends Action {
  /** The button's text: "Drain…". */
  readonly label: string;
  readonly isDestructive?: boolean;
}

interface PageProps {
  /** For the browser's tab and history. */
  readonly title: string;
  /** The page's verdict: "3 tasks keep failing". Absent while it loads. */
  readonly heading?: Child;
  /** One line below the heading. */
  readonly summary?: Child;
  /** The words after `rimrock` that show the same. */
  readonly command: readonly string[];
  /** Each is a button, a key, and an entry of the palette. */
  readonly actions?: readonly PageAction[];
  readonly children?: Child;
}

export function Page({ title, heading, summary, command, actions = [], children }: PageProps) {
  useActions(actions);
  useEffect(() => {
    document.title = `${title} · Rimrock`;
  }, [title]);
  return (
    <div class="page">
      <header class="page-head">
        <div>
          <h1>{heading ?? title}</h1>
          {summary && <p class="summary">{summary}</p>}
        </div>
        <Command words={command} />
        <div class="page-actions">
          {actions.map(({ label, isDestructive, run }) => (
            <button
              key={label}
              type="button"
              class={isDestructive ? "danger" : ""}
              onClick={() => run()}
            >
              {label}
            </button>
          ))}
        </div>
      </header>
      {children}
    </div>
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
      {children}
    </section>
  );
}

/** Names and values. It leaves out those without a value. */
export function Facts({ facts }: { readonly facts: Readonly<Record<string, Child>> }) {
  const given = Object.entries(facts).filter(([, value]) => value || value === 0);
  return (
    <dl class="facts">
      {given.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** One sentence where the first row would be, and the command that would make one. */
export function Empty({
  command,
  children,
}: {
  readonly command?: readonly string[];
  readonly children?: Child;
}) {
  return (
    <p class="empty">
      {children} {command && <Command words={command} />}
    </p>
  );
}
