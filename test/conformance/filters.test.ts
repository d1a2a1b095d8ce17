/** Tests filters with invalid headers, and filters that are much larger than the data written to them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { splitArgs } from '../commands/harness.js';
import { assertNoLeakedRows } from '../slot/leak-check.js';
import { StateHarness } from '../slot/state-harness.js';
import { plain, sendCommand } from './check-filters.js';
import { InMemorySlot } from './in-memory-slot.js';
import { onTheWire } from './replicas.js';

test('BF.LOADCHUNK rejects an inconsistent header', () => {
  const slot = new InMemorySlot(1000);
  sendCommand(slot, splitArgs('bf.reserve bf 0.01 5'));
  for (let i = 0; i < 50; i++) sendCommand(slot, splitArgs(`bf.add bf foo${i}`));
  const dumped = slot.execute(splitArgs('bf.scandump bf 0'));
  assert.ok(dumped.kind === 'array' && dumped.items[1]?.kind === 'bulk');
  const { bytes: head } = dumped.items[1];
  const changed = (...changes: readonly (readonly [at: number, bytes: readonly number[]])[]): string => {
    const other = Buffer.from(head);
    for (const [at, bytes] of changes) other.set(bytes, at);
    return plain(sendCommand(slot, [...splitArgs('bf.loadchunk new 1'), other]));
  };
  const [none, all] = [new Array(8).fill(0), new Array(8).fill(255)];
  assert.equal(changed([72, none]), 'error:ERR received bad data', 'bytes of the second link');
  assert.equal(changed([12, all.slice(4)]), 'error:ERR received bad data', 'options');
  assert.equal(changed([0, all.slice(4)]), 'error:ERR received bad data', 'elements');
  assert.equal(
    changed([27, [3]], [35, [24]]),
    'error:ERR received bad data',
    'a filter of half the memory there is',
  );
  assert.equal(changed(), 'OK');
});

test('a large filter takes no space until it is used, and works after it has been evicted to disk', async () => {
  const harness = new StateHarness(seededRandom(1), undefined, onTheWire(2));
  await harness.open();
  const write = async (...lines: string[]): Promise<string> => {
    const bodies = [{ kind: 'pipelined', commands: lines.map(splitArgs) }] as const;
    const [replies] = await harness.append({
      featureLevel: FEATURE_LEVEL,
      timeMs: 1,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    });
    await harness.tasks.until(harness.checkpointer.runRound());
    harness.state.evict(0);
    return replies!.join('');
  };
  const read = (line: string): Promise<string> => harness.readArgv(splitArgs(line));
  assert.equal(await write('bf.reserve bf 0.001 100000000', 'cf.reserve cf 100000000'), '+OK\r\n+OK\r\n');
  const bytes = (await harness.rows()).reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  assert.ok(bytes < 1000, `${bytes} bytes`);
  assert.equal(await write('bf.add bf x', 'cf.add cf x', 'copy bf bf2'), ':1\r\n'.repeat(3));
  assert.equal(await read('bf.mexists bf x y'), '*2\r\n:1\r\n:0\r\n');
  assert.equal(await read('bf.mexists bf2 x y'), '*2\r\n:1\r\n:0\r\n');
  assert.equal(await write('cf.del cf x', 'cf.del cf x'), ':1\r\n:0\r\n');
  await assertNoLeakedRows(harness);
});
