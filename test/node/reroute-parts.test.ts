/** Tests where a part of a keyless command is rerouted after its slot is split or merged. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type Request, resolveCommand } from '../../src/commands/core/command-table.js';
import { replan } from '../../src/node/routing/reroute.js';
import type { RoutedCommand } from '../../src/node/routing/route.js';
import type { Router } from '../../src/node/routing/router.js';
import { table } from './session-harness.js';

const tableOf = (slots: number): TableInfo => table(0, 'default', slots);

/**
 * Returns the slots of `now` that get the part meant for slot 0 of `before`, or undefined if the part is
 * rejected.
 */
function slotsAfter(name: string, before: TableInfo, now: TableInfo): readonly number[] | undefined {
  const { spec, argv } = resolveCommand([Buffer.from(name)]) as Request;
  const node = { topology: () => ({ tableById: () => now }) };
  const command = { table: before, slot: 0, spec, argv } as RoutedCommand;
  const { plan } = replan({ node } as unknown as Router, command, false)!;
  return plan !== 'distTxn' && plan.kind === 'parts' ? plan.parts.map(({ slot }) => slot) : undefined;
}

for (const name of ['FLUSHDB', 'FLUSHALL', 'DBSIZE']) {
  test(`a part of ${name} goes to both halves of a split slot, but never to a merged slot`, () => {
    assert.deepEqual(slotsAfter(name, tableOf(2), tableOf(4)), [0, 1]);
    assert.equal(slotsAfter(name, tableOf(2), tableOf(1)), undefined);
  });
}
