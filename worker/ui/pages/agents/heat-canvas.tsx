/** The heat map's canvas, with the groups' heads and a cursor for pointer and keys above it. */

import "./heat.css";
import { type Child, useLayoutEffect, useMemo, useRef, useState } from "hono/jsx/dom";
import { agentWord, shownState } from "../../../sdk/views/agent.ts";
import { defined } from "../../../std/assert.ts";
import { formatCount } from "../../../std/readable.ts";
import { useAttached } from "../../client/attached.ts";
import { agentLink } from "../../client/links.ts";
import { navigate } from "../../client/location.ts";
import { State } from "../../parts/state.tsx";
import {
  describeHeat,
  describeHolds,
  HEAT_STEPS,
  type HeatGroup,
  heatOf,
  type Scale,
  sumHeat,
} from "../../text/heat.ts";
import {
  type Box,
  type Cell,
  cellAfterKey,
  cellAt,
  type Layout,
  layOut,
} from "../../text/heat-layout.ts";
import { paint } from "./heat-paint.ts";

export interface HeatProps {
  readonly groups: readonly HeatGroup[];
  readonly scale: Scale;
}

export function HeatCanvas({ groups, scale }: HeatProps) {
  const [width, setWidth] = useState(0);
  const frame = useRef<HTMLDivElement>(null);
  const canvas = useRef<HTMLCanvasElement>(null);
  const layout = useMemo(() => layOut(width > 0 ? groups : [], width), [groups, width]);
  useAttached(() => {
    const observer = new ResizeObserver(() => setWidth(frame.current?.clientWidth ?? 0));
    if (frame.current) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);
  useLayoutEffect(() => {
    const draw = () => canvas.current && paint(canvas.current, layout, scale);
    const dark = matchMedia("(prefers-color-scheme: dark)");
    draw();
    dark.addEventListener("change", draw);
    return () => dark.removeEventListener("change", draw);
  }, [layout, scale.resource, scale.measure]);
  return (
    <div ref={frame} class="heat-frame" style={{ height: `${layout.height}px` }}>
      <canvas ref={canvas} />
      <div aria-hidden="true">
        {layout.heads.map(({ group, ...box }) => (
          <div class="heat-head" style={placed(box)}>
            <div>
              <strong>{group.name}</strong>{" "}
              <small>{formatCount(group.agents.length, "machine")}</small>
            </div>
            <div class="muted">{describeHeat(sumHeat(group.agents, scale), scale)}</div>
          </div>
        ))}
      </div>
      {width > 0 && <Cursor layout={layout} scale={scale} />}
    </div>
  );
}

export function HeatLegend({ children }: { readonly children?: Child }) {
  return (
    <small class="controls heat-legend">
      {HEAT_STEPS.map((text, step) => (
        <span>
          <i style={{ background: `var(--heat-${step})` }} />
          {text}
        </span>
      ))}
      <span>
        <i class="heat-held" />
        kept for waiting work
      </span>
      <span>
        <i class="heat-inactive" />
        not active
      </span>
      {children}
    </small>
  );
}

interface CursorProps {
  readonly layout: Layout;
  readonly scale: Scale;
}

/** Follows an agent, not a place, so it stays on it when the map is read again. */
function Cursor({ layout, scale }: CursorProps) {
  const [id, setId] = useState("");
  const ring = useRef<HTMLDivElement>(null);
  const cell = defined(
    layout.cells.find(({ agent }) => agent.id === id) ?? layout.cells[0],
    "the map has cells",
  );
  const [isShown, setShown] = useState(false);
  const under = ({ offsetX: x, offsetY: y }: MouseEvent) => cellAt(layout, { x, y });
  const choose = (next: Cell | undefined): void => {
    setShown(next !== undefined);
    if (next) setId(next.agent.id);
  };
  const press = (event: KeyboardEvent): void => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    if (event.key === "Enter") navigate(agentLink(cell.agent.id));
    const next = cellAfterKey(layout, cell, event.key);
    if (!next && !(event.key === "Escape" && isShown)) return;
    event.preventDefault();
    event.stopPropagation();
    choose(next);
    requestAnimationFrame(() => ring.current?.scrollIntoView({ block: "nearest" }));
  };
  // A finger cannot hover: its first tap shows the cell, and the second opens it.
  const click = (event: MouseEvent): void => {
    if (under(event) !== cell || !isShown) choose(under(event));
    else if (event.ctrlKey || event.metaKey) open(agentLink(cell.agent.id));
    else navigate(agentLink(cell.agent.id));
  };
  return (
    <div
      class={isShown ? "heat-cursor shown" : "heat-cursor"}
      role="application"
      aria-label="Heat map. Arrow keys move, Page Down goes to the next group, Enter opens the machine."
      tabindex={0}
      onKeyDown={press}
      onClick={click}
      onFocus={() => ring.current?.closest(":focus-visible") && setShown(true)}
      onBlur={() => setShown(false)}
      onPointerMove={(event) => event.pointerType !== "touch" && choose(under(event))}
      onMouseLeave={() => setShown(false)}
    >
      <div ref={ring} class="heat-ring" style={placed(cell)} />
      <Tip cell={cell} layout={layout} scale={scale} />
    </div>
  );
}

const TIP_WIDTH = 280;

function Tip({ cell, layout, scale }: CursorProps & { readonly cell: Cell }) {
  const { agent, group } = cell;
  const tip = {
    left: `${Math.max(Math.min(cell.x, layout.width - TIP_WIDTH), 0)}px`,
    top: `${cell.y + cell.height + 4}px`,
    maxWidth: `${TIP_WIDTH}px`,
  };
  return (
    <output>
      <span class="heat-tip" style={tip}>
        <span>
          <strong>{agent.hostname}</strong> <small>{group.name}</small>{" "}
        </span>
        <span>
          <State state={shownState(agent)} word={agentWord(agent)} />,{" "}
          {formatCount(agent.tasks, "task")}{" "}
        </span>
        <span>{describeHeat(heatOf(agent, scale), scale)} </span>
        {describeHolds(agent, scale.resource).map((line) => (
          <span class="heat-hold">{line} </span>
        ))}
      </span>
    </output>
  );
}

function placed({ x, y, width, height }: Box) {
  return { left: `${x}px`, top: `${y}px`, width: `${width}px`, height: `${height}px` };
}
