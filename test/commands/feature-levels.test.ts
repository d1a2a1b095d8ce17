/** Feature levels keep replicas of different releases from applying one log entry differently. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { SlotCommand } from '../../src/commands/core/command-spec.js';
import { commandTable, lookupCommand } from '../../src/commands/core/command-table.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { FakeSlot } from './fake-slot.js';
import { execute, show, splitArgs } from './harness.js';

/**
 * The level of every command in the last release. Extend the file when a release is made, and never edit an
 * entry.
 */
const released: Record<string, number> = JSON.parse(
  readFileSync(join(packageRoot(), 'test/commands/released-levels.json'), 'utf8'),
);
const specs = commandTable
  .flatMap((spec) => [spec, ...(spec.subcommands ?? [])])
  .filter((spec) => 'level' in spec);

test('a released command keeps its level, and a new command needs a level that no release has', () => {
  const lastReleased = Math.max(...Object.values(released));
  for (const { name, level } of specs) {
    if (name in released) assert.equal(level, released[name], name);
    else assert.ok(level > lastReleased && level <= FEATURE_LEVEL, `${name} has level ${level}`);
  }
  const missing = Object.keys(released).filter((name) => !specs.some((spec) => spec.name === name));
  assert.deepEqual(missing, []);
});

test('a script cannot call a command or an option that is newer than its log entry', (t) => {
  const callAt = (level: number): string => {
    const slot = new FakeSlot(1_700_000_000_000);
    slot.featureLevel = level;
    const argv = ['eval', "return redis.pcall('append', KEYS[1], 'v')", '1', 'k'];
    return show(
      execute(
        slot,
        argv.map((arg) => Buffer.from(arg)),
      ),
    );
  };
  const append = lookupCommand(splitArgs('append k v')) as SlotCommand;
  const { level } = append;
  t.after(() => Object.assign(append, { level, optionsLevel: undefined }));
  Object.assign(append, { level: FEATURE_LEVEL });
  assert.match(callAt(FEATURE_LEVEL - 1), /^-ERR Unknown Redis command/);
  assert.equal(callAt(FEATURE_LEVEL), ':1');
  Object.assign(append, { level, optionsLevel: () => FEATURE_LEVEL });
  assert.match(callAt(FEATURE_LEVEL - 1), /^-ERR syntax error/);
  assert.equal(callAt(FEATURE_LEVEL), ':1');
});
