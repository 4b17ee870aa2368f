/** Parses RIMROCK_PRICES, such as `cpus=0.04,mem=0.005/GB`. */
import type { Amounts } from "../protocol/records/records.ts";
import { err, ok, type Result } from "../std/result.ts";

const PRICE = /^([^\s=:]+)\s*[=:]\s*(\d*\.?\d+(?:e-?\d+)?)\s*(?:\/\s*([MGT]B))?$/i;
const MEGABYTES: Readonly<Record<string, number>> = { MB: 1, GB: 1_024, TB: 1_024 ** 2 };

/** Prices per hour of one of Mesos' units. The error continues the variable's name. */
export function parsePrices(text: string): Result<Amounts, string> {
  const prices = new Map<string, number>();
  for (const part of text.split(/[,;]/)) {
    const [, name = "", amount, unit] = PRICE.exec(part.trim()) ?? [];
    const price = Number(amount) / (MEGABYTES[unit?.toUpperCase() ?? "MB"] ?? 1);
    const isSize = name === "mem" || name === "disk";
    if (!Number.isFinite(price) || (unit && !isSize))
      return err(
        `contains the invalid entry '${part}'; set hourly prices like ` +
          "cpus=0.04,mem=0.005/GB, or leave it unset.",
      );
    if (prices.has(name)) return err(`has two prices for ${name}; set one.`);
    prices.set(name, price);
  }
  return ok(Object.fromEntries(prices));
}
