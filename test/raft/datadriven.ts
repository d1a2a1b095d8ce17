/**
 * Parser for the data-driven test files of etcd raft. A case has a command line, optional input, `----`, and
 * the expected output up to an empty line.
 *
 * The files are stored next to the checkout. Tests that need them are skipped if they are missing.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

export interface Case {
  readonly where: string;
  readonly command: string;
  /** `key=value`, `key=(a, b)`, or a bare word with no values. */
  readonly args: readonly { readonly key: string; readonly values: readonly string[] }[];
  readonly input: readonly string[];
  readonly output: readonly string[];
}

export interface CaseFile {
  readonly name: string;
  readonly cases: readonly Case[];
}

/** Returns undefined if the directory does not exist. */
export function caseFiles(directory: string): CaseFile[] | undefined {
  const path = join(packageRoot(), '..', 'shared', 'testdata', 'etcd-raft', directory);
  if (!existsSync(path)) return undefined;
  const names = readdirSync(path).filter((name) => name.endsWith('.txt'));
  return names
    .sort()
    .map((name) => ({ name, cases: parseCases(name, readFileSync(join(path, name), 'utf8')) }));
}

export const missingReason =
  "etcd's Raft test data is missing. See Optional test dependencies in CONTRIBUTING.md.";

function parseCases(name: string, text: string): Case[] {
  const lines = text.split('\n');
  const cases: Case[] = [];
  let at = 0;
  while (at < lines.length) {
    const line = lines[at]!;
    if (line.trim() === '' || line.startsWith('#')) {
      at++;
      continue;
    }
    const start = at;
    while (at < lines.length && lines[at] !== '----') at++;
    const end = lines.findIndex((candidate, position) => position > at && candidate.trim() === '');
    const stop = end < 0 ? lines.length : end;
    const [head, ...input] = lines.slice(start, at);
    cases.push({
      where: `${name}:${start + 1}`,
      ...parseHead(head!),
      input,
      output: lines.slice(at + 1, stop),
    });
    at = stop;
  }
  return cases;
}

function parseHead(head: string): Pick<Case, 'command' | 'args'> {
  const tokens = head.match(/[^\s=()]+(=\([^)]*\)|=\S+)?/g) ?? [];
  const [command, ...rest] = tokens;
  const args = rest.map((token) => {
    const [key, value] = token.split('=', 2);
    const values = value === undefined ? [] : value.replace(/[()]/g, '').split(/[\s,]+/);
    return { key: key!, values: values.filter((item) => item !== '') };
  });
  return { command: command!, args };
}

export function argument(testCase: Case, key: string): readonly string[] | undefined {
  return testCase.args.find((argument) => argument.key === key)?.values;
}
