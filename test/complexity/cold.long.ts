/** Like `cold.test.ts`, with larger keys, in scripts and transactions, and without inline reads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import type { Commands } from './cold-cases.js';
import { findColdGrowth, type Mode } from './cold-growth.js';

const words = (...texts: string[]): Buffer[] => texts.map((text) => Buffer.from(text));

function inTransaction(commands: Commands): Commands | undefined {
  return String(commands[0]![0]) === 'multi' ? undefined : [words('multi'), ...commands, words('exec')];
}

function inScripts(commands: Commands): Commands | undefined {
  if (commands.some((argv) => lookupCommand(argv)!.flags.includes('noscript'))) return undefined;
  return commands.map((argv) => [...words('eval', 'return redis.call(unpack(ARGV))', '0'), ...argv]);
}

const MODES: Readonly<Record<string, Mode>> = {
  alone: { reads: 'inline' },
  'in MULTI': { reads: 'inline', wrap: inTransaction },
  'in a script': { reads: 'inline', wrap: inScripts },
  'without inline reads': { reads: 'thread pool' },
  'in a cross-slot transaction': { reads: 'remote' },
};

for (const [name, mode] of Object.entries(MODES))
  test(`every command is linear on cold keys ${name}`, async () => {
    assert.deepEqual(await findColdGrowth(480, mode), []);
  });
