/** Collects the notices that the bundled libraries' licenses require in every copy. */
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { MINIFLARE_NOTICES } from "./bundle-miniflare.mjs";

const PACKAGE_FOLDER = /^.*node_modules\/(?:@[^/]+\/)?[^/]+/;
const NOTICE_FILE = /^(?:licen[cs]e|copying|notice)(?:[.-].*)?$/i;
const RULE = `\n\n${"-".repeat(80)}\n\n`;

/** `all`, `agent`: the inputs of all bundles in `folder`, and of the agent's. */
export function writeLicenses(root, folder, { all, agent }) {
  const text = `${licenseText(root, all).trimEnd()}${RULE}${read(root, MINIFLARE_NOTICES)}\n`;
  // A deployment serves the UI's copy, which covers the Worker too.
  for (const name of ["THIRD-PARTY-LICENSES.txt", "ui/assets/licenses.txt"])
    writeFileSync(join(folder, name), text);
  // Machines download the agent's script by itself.
  const comment = licenseText(root, agent).replaceAll("*/", "* /");
  appendFileSync(join(folder, "rimrock-agent.mjs"), `\n/*!\n${comment}*/\n`);
}

/** Rimrock's own notices, then those of each package among a bundle's `inputs`. */
function licenseText(root, inputs) {
  const folders = new Set(inputs.flatMap((path) => PACKAGE_FOLDER.exec(path) ?? []));
  const sections = [...folders].sort().map((folder) => packageSection(join(root, folder)));
  return `${[read(root, "NOTICE"), read(root, "LICENSE"), ...new Set(sections)].join(RULE)}\n`;
}

function packageSection(folder) {
  const { name, version, license } = JSON.parse(read(folder, "package.json"));
  const files = readdirSync(folder).sort();
  const texts = files.filter((file) => NOTICE_FILE.test(file)).map((file) => read(folder, file));
  const text = texts.join("\n\n") || textWithoutFile(folder, files, license);
  if (text === undefined) throw new Error(`cannot bundle ${name}: it has no license text`);
  return `${name} ${version} (${license})\n\n${text}`;
}

function textWithoutFile(folder, files, license) {
  if (license === "Apache-2.0") return "Licensed under the Apache License 2.0, printed above.";
  const readme = files.find((file) => /^readme/i.test(file));
  return readme && /^Copyright[\s\S]*Permission[\s\S]*/m.exec(read(folder, readme))?.[0];
}

function read(folder, file) {
  return readFileSync(join(folder, file), "utf8").trim();
}
