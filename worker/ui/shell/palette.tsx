/** Every page, every action of this page, and any object by its name. */

import { useLayoutEffect, useState } from "hono/jsx/dom";
import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import { hasBuiltIn } from "../../sdk/attention/built-in.ts";
import { agentWord } from "../../sdk/views/agent.ts";
import { stateWord } from "../../sdk/views/states.ts";
import type { Action } from "../client/actions.ts";
import { get, search } from "../client/api.ts";
import {
  agentLink,
  frameworkLink,
  jobLink,
  projectIdOf,
  serviceLink,
  taskLink,
} from "../client/links.ts";
import { navigate } from "../client/location.ts";
import { useRead } from "../client/read.ts";
import { useStore } from "../client/store.ts";
import { closeDialog, fieldValue } from "../parts/dialog.tsx";
import { ReadProblem } from "../parts/loaded.tsx";
import { frameworkTitle, taskName } from "../text/task-verdict.ts";
import { allActions, singleKeys } from "./keys.ts";

async function findThings(text: string): Promise<readonly Action[]> {
  if (text.length < 2) return [];
  const asked = { text, limit: 5 };
  const ifUsed = async <Page,>(
    framework: string,
    read: () => Promise<Page>,
  ): Promise<Partial<Page>> => ((await hasBuiltIn(get, framework)) ? read() : {});
  const [{ services = [] }, { jobs = [] }, { agents }, { frameworks }, { tasks }] =
    await Promise.all([
      ifUsed(SERVICES_FRAMEWORK, () => get("GET /services", asked)),
      ifUsed(JOBS_FRAMEWORK, () => get("GET /jobs", asked)),
      search("agents", asked),
      search("frameworks", asked),
      search("tasks", asked),
    ]);
  const opening = (title: string, state: string, href: string): Action => ({
    title: `${title}, ${stateWord(state)}`,
    run: () => navigate(href),
  });
  const projects = [...new Set(services.map(({ id }) => projectIdOf(id)))].filter((id) =>
    text.split(" ").every((word) => id.includes(word)),
  );
  return [
    ...projects.map((id) => ({ title: `Project ${id}`, run: () => navigate(serviceLink(id)) })),
    ...services.map(({ id, state }) => opening(`Service ${id}`, state, serviceLink(id))),
    ...jobs.map(({ name, state }) => opening(`Job ${name}`, state, jobLink(name))),
    ...agents.map((it) => opening(`Machine ${it.hostname}`, agentWord(it), agentLink(it.id))),
    ...frameworks.map(({ id, name, state }) =>
      opening(`Framework ${name}`, state, frameworkLink(id)),
    ),
    ...tasks.map((task) =>
      opening(
        `Task ${taskName(task)} (framework ${frameworkTitle(task.framework)})`,
        task.state,
        taskLink(task),
      ),
    ),
  ];
}

const keysOf = ({ keys = [] }: Action): string =>
  keys.map((key) => (key === " " ? "Space" : key)).join(", ");

export function Palette() {
  const [{ text, chosen }, setState] = useState({ text: "", chosen: 0 });
  const things = useRead(() => findThings(text), { keys: [text] });
  const fits = ({ title, isMovement }: Action): boolean =>
    !isMovement && text.split(" ").every((word) => title.toLowerCase().includes(word));
  const entries = [...allActions().filter(fits), ...((things.isCurrent && things.data) || [])];
  const choose = (action: Action | undefined): void => {
    if (action) closeDialog();
    action?.run();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const by = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (by === undefined) return;
    event.preventDefault();
    if (by === 0) choose(entries[chosen]);
    else setState({ text, chosen: (chosen + by + entries.length) % entries.length || 0 });
  };
  useLayoutEffect(
    () => void document.getElementById(`entry-${chosen}`)?.scrollIntoView({ block: "nearest" }),
    [chosen],
  );
  return (
    <div class="palette">
      <input
        role="combobox"
        aria-label="Search pages, actions and names"
        placeholder="Search pages, actions and names"
        aria-expanded={entries.length > 0 ? "true" : "false"}
        aria-controls="entries"
        aria-activedescendant={entries.length > 0 ? `entry-${chosen}` : undefined}
        onKeyDown={onKeyDown}
        onInput={(event) => setState({ text: fieldValue(event).toLowerCase().trim(), chosen: 0 })}
      />
      <div id="entries" role="listbox" aria-label="Matches" hidden={entries.length === 0}>
        {entries.map((entry, at) => (
          <button
            type="button"
            role="option"
            id={`entry-${at}`}
            tabIndex={-1}
            aria-selected={at === chosen ? "true" : "false"}
            onClick={() => choose(entry)}
          >
            {entry.title} <kbd>{keysOf(entry)}</kbd>
          </button>
        ))}
      </div>
      <p class="muted" role="status">
        {entries.length === 0 &&
          !things.error &&
          (things.isCurrent ? `No page, action or name matches "${text}".` : "Searching…")}
      </p>
      <ReadProblem read={things} what="the search results" />
    </div>
  );
}

export function KeyHelp() {
  const isOn = useStore(singleKeys) === "on";
  return (
    <div>
      <ul class="key-help">
        {allActions()
          .filter(keysOf)
          .map((action) => (
            <li>
              <kbd>{keysOf(action)}</kbd> <span>{action.title}</span>
            </li>
          ))}
      </ul>
      <div class="buttons">
        <label>
          <input
            type="checkbox"
            checked={isOn}
            onChange={() => singleKeys.set(isOn ? "off" : "on")}
          />{" "}
          Enable single-key shortcuts
        </label>
        <button type="button" onClick={closeDialog}>
          Close
        </button>
      </div>
    </div>
  );
}
