/** Reads the procedures of the operator's guides, and finds those that the steps of the test do not run. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

const GUIDES = [
  'deploy',
  'monitoring',
  'tables',
  'nodes',
  'sizing',
  'backup',
  'migrating-from-redis',
  'upgrading',
  'runbook',
];

const readGuide = (name: string): string =>
  readFileSync(join(packageRoot(), `docs/guides/${name}.md`), 'utf8');

/** Returns a second-level section of a guide, with its subsections. */
function readSection(name: string, title: string): string {
  const section = readGuide(name)
    .split(/^(?=## )/m)
    .find((text) => text.startsWith(`## ${title}\n`));
  assert.ok(section !== undefined, `${name}.md has no section "${title}"`);
  return section;
}

/** The text of the procedures that the steps run. Their section titles must be unique. */
export const PAGE = [...GUIDES.map(readGuide), readSection('security', 'Access control')].join('\n');

interface Section {
  readonly title: string;
  /** The lines of its code blocks, without comments. */
  readonly commands: readonly string[];
  /**
   * The `talus` commands that its text mentions, which may lack their arguments. Optional arguments in
   * brackets are left out.
   */
  readonly mentions: readonly string[];
}

/** Names the command that a step runs. A step with neither field runs no documented command. */
export interface Quote {
  readonly section: string;
  /** The beginning of a command in the section's code blocks. The rest is taken from the page. */
  readonly quoted?: string;
  /** A command that the test supplies. */
  readonly typed?: string;
}

const CODE_BLOCK = /^```(\w*)\n([\s\S]*?)^```/gm;

/** Returns all sections that have content of their own. */
export function parseSections(page: string): readonly Section[] {
  const parts = page.split(/^#{2,} /m).slice(1);
  return parts
    .filter((part) => part.trim().includes('\n'))
    .map((part) => ({
      title: part.slice(0, part.indexOf('\n')),
      commands: [...part.matchAll(CODE_BLOCK)]
        .flatMap(([, language, text]) => (language === 'yaml' ? [] : text!.split('\n')))
        .flatMap((line) => line.replace(/(^|\s+)#.*$/, '') || []),
      mentions: [...part.replace(CODE_BLOCK, '').matchAll(/`(?:npx\s)?(talus\s[^`]+)`/g)].map(([, text]) =>
        text!.replace(/\s+\[.*?\]/g, '').replace(/\s+/g, ' '),
      ),
    }));
}

export function findCommand(sections: readonly Section[], { section, quoted, typed }: Quote): string {
  if (quoted === undefined) return typed ?? '';
  const commands = sections.find(({ title }) => title === section)?.commands ?? [];
  const command =
    commands.find((candidate) => candidate === quoted) ??
    commands.find((candidate) => candidate.startsWith(quoted));
  assert.ok(command !== undefined, `section "${section}" has no command that begins with: ${quoted}`);
  return command;
}

/** Returns the YAML block whose first comment begins with this file name. */
export function findYaml(name: string): string {
  const block = [...PAGE.matchAll(CODE_BLOCK)].find(([, , text]) => text!.startsWith(`# ${name} `));
  assert.ok(block !== undefined, `the page has no ${name}`);
  return block[2]!;
}

/**
 * Lists the sections, commands and mentioned commands that no step runs. `exempt` sections need no step
 * unless they have commands.
 */
export function findUntested(page: string, steps: readonly Quote[], exempt: readonly string[]): string[] {
  const sections = parseSections(page);
  const allRun = steps.map((step) => `${findCommand(sections, step).replaceAll("'", '')} `);
  return sections.flatMap(({ title, commands, mentions }) => {
    const sectionSteps = steps.filter(({ section }) => section === title);
    const run = sectionSteps.map((step) => findCommand(sections, step));
    const untested = [
      ...(sectionSteps.length === 0 && !exempt.includes(title) ? ['the whole section'] : []),
      ...commands.filter((command) => !run.includes(command)),
      ...mentions.filter((mention) => !allRun.some((command) => command.includes(`${mention} `))),
    ];
    return untested.map((what) => `${title}: ${what}`);
  });
}
