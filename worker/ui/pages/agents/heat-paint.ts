/** Draws the heat map's cells. */

import { agentWord } from "../../../sdk/views/agent.ts";
import { formatCount, formatResource } from "../../../std/readable.ts";
import { heatOf, heldOn, percentOf, type Scale, stepOf } from "../../text/heat.ts";
import type { Box, Cell, Layout } from "../../text/heat-layout.ts";

/** Safari on phones leaves a larger canvas blank. */
const PIXELS_MAX = 16_000_000;
const SEAM = 2;
const PADDING = 8;

export function paint(canvas: HTMLCanvasElement, layout: Layout, scale: Scale): void {
  const ratio = Math.min(devicePixelRatio, Math.sqrt(PIXELS_MAX / (layout.width * layout.height)));
  canvas.width = layout.width * ratio;
  canvas.height = layout.height * ratio;
  const pen = canvas.getContext("2d");
  if (!pen) return;
  const colour = paletteOf(canvas);
  pen.scale(ratio, ratio);
  for (const cell of layout.cells) {
    const heat = heatOf(cell.agent, scale);
    const step = stepOf(heat);
    const { x, y } = cell;
    const [width, height] = [cell.width - SEAM, cell.height - SEAM];
    pen.fillStyle = colour(step === undefined ? "bg" : `heat-${step}`);
    pen.fillRect(x, y, width, height);
    if (!step) {
      pen.setLineDash(step === 0 ? [] : [2]);
      pen.strokeStyle = colour(step === 0 ? "heat-1" : "field");
      pen.strokeRect(x + 0.5, y + 0.5, width - 1, height - 1);
    }
    if (cell.agent.holds) {
      const held = heat.total && heldOn(cell.agent, scale.resource) / heat.total;
      markHold(pen, { x, y, width, height }, held, colour);
    }
    pen.fillStyle = colour((step ?? 0) < 3 ? "text" : "bg");
    if (cell.agent.state !== "ACTIVE") {
      const side = layout.label === "name" ? 14 : 9;
      pen.fill(new Path2D(`M${x + width} ${y}v${side}l${-side} ${-side}z`));
    }
    if (layout.label !== "none") writeLabel(pen, cell, layout.label, scale);
  }
}

/** A frame around an agent that a claim has chosen, and a strip for the part that is held. */
function markHold(
  pen: CanvasRenderingContext2D,
  { x, y, width, height }: Box,
  fraction: number,
  colour: (name: string) => string,
): void {
  pen.setLineDash([]);
  pen.lineWidth = 2;
  // The inner line keeps the frame visible on every step of the scale.
  pen.strokeStyle = colour("surface");
  pen.strokeRect(x + 2, y + 2, width - 4, height - 4);
  pen.strokeStyle = colour("waiting");
  pen.strokeRect(x + 1, y + 1, width - 2, height - 2);
  pen.lineWidth = 1;
  const strip = Math.min(height / 3, 7);
  pen.fillStyle = colour("waiting");
  pen.fillRect(x + width * (1 - fraction), y + height - strip, width * fraction, strip);
}

function writeLabel(
  pen: CanvasRenderingContext2D,
  { agent, x, y, width, height }: Cell,
  label: Layout["label"],
  scale: Scale,
): void {
  const percent = percentOf(heatOf(agent, scale));
  const middle = y + height / 2 + 3;
  pen.font = "12px Inter, system-ui, sans-serif";
  if (label === "number") {
    pen.textAlign = "center";
    pen.fillText(String(percent ?? "–"), x + (width - SEAM) / 2, middle);
    return;
  }
  const room = width - SEAM - 1.5 * PADDING;
  const held = heldOn(agent, scale.resource);
  const busy = held
    ? `${formatResource(scale.resource, held)} kept`
    : formatCount(agent.tasks, "task");
  const note = agent.state === "ACTIVE" ? busy : agentWord(agent);
  pen.fillText(
    percent === undefined ? note : `${percent}% · ${note}`,
    x + PADDING,
    middle + 9,
    room,
  );
  pen.font = `600 ${pen.font}`;
  const withoutDomain = agent.hostname.replace(/\.[a-z].*/i, "");
  let name = withoutDomain;
  // Names differ at either end, so the middle goes.
  for (let kept = 20; kept > 0 && pen.measureText(name).width > room; kept--)
    name = `${withoutDomain.slice(0, kept)}…${withoutDomain.slice(-kept)}`;
  pen.fillText(name, x + PADDING, middle - 9);
}

/** A canvas understands neither `var()` nor `light-dark()`, so the element resolves them. */
function paletteOf(element: HTMLElement): (name: string) => string {
  const known = new Map<string, string>();
  return (name) => {
    if (!known.has(name)) element.style.color = `var(--${name})`;
    const colour = known.get(name) ?? getComputedStyle(element).color;
    known.set(name, colour);
    return colour;
  };
}
