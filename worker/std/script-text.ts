/** Prepares a `.sh` or `.pl` file, which is imported as text, for running. */
/// <reference path="./text-files.d.ts" />

import { defined } from "./assert.ts";

type Values = Readonly<Record<string, string | number>>;

/** Replaces each `@NAME@` by its value as it is, so the caller quotes what needs it. */
export function filledIn(file: string, values: Values): string {
  return file.replace(/@([A-Z][A-Z\d_]*)@/g, (_, name: string) => `${defined(values[name], name)}`);
}

/** Also removes comment lines and indentation, which would fill command lines and stored jobs. */
export function scriptText(file: string, values: Values = {}): string {
  return filledIn(file.replace(/^ *(?:#(?!!).*\n|\n)?/gm, ""), values);
}
