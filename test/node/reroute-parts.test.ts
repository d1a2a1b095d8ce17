/** Where a part of a command without keys goes when its slot has been split or merged meanwhile. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import { replan } from '../../src/node/routing/reroute.js';
import type { RoutedCommand } from '../../src/node/routing/route.js';
import type { Router } from '../../src/node/routing/router.js';
import { table } from './session-world.js';

const tableOf = (slots: number): TableInfo => table(0, 'default', slots);

/** The slots of `now` that get the part which was meant for slot 0 of `before`; undefined if the part is refused. */
function slotsAfter(name: string, before: TableInfo, now: TableInfo): readonly number[] | undefined {
  const { spec, argv } = resolveCommand([Buffer.from(name)]) as Request;
  const node = { topology: () => ({ tableById: () => now }) };
  const command = { table: before, slot: 0, spec, argv } as RoutedCommand;
  const { plan } = replan({ node } as unknown as Router, command, false)!;
  return plan !== 'distTxn' && plan.kind === 'parts' ? plan.parts.map(({ slot }) => slot) : undefined;
}

for (const name of ['FLUSHDB', 'FLUSHALL', 'DBSIZE']) {
  test(`a part of ${name} goes to both halves of its slot, but never to a slot that has another part's keys, too`, () => {
    assert.deepEqual(slotsAfter(name, tableOf(2), tableOf(4)), [0, 1]);
    assert.equal(slotsAfter(name, tableOf(2), tableOf(1)), undefined);
  });
}
