/** Filters that Redis' servers would refuse, and filters that are larger than what was written to them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { seededRandom } from '../../src/runtime/random.js';
import { words } from '../commands/harness.js';
import { Home } from '../slot/home.js';
import { noLeftovers } from '../slot/leftovers.js';
import { ask, plain } from './answers-filters.js';
import { onTheWire } from './replicas.js';
import { WholeSlot } from './whole-slot.js';

test('the header of a dumped filter is believed only if it makes sense', () => {
  const slot = new WholeSlot(1000);
  ask(slot, words('bf.reserve bf 0.01 5'));
  for (let i = 0; i < 50; i++) ask(slot, words(`bf.add bf foo${i}`));
  const dumped = slot.execute(words('bf.scandump bf 0'));
  assert.ok(dumped.kind === 'array' && dumped.items[1]?.kind === 'bulk');
  const { bytes: head } = dumped.items[1];
  const changed = (...changes: readonly (readonly [at: number, bytes: readonly number[]])[]): string => {
    const other = Buffer.from(head);
    for (const [at, bytes] of changes) other.set(bytes, at);
    return plain(ask(slot, [...words('bf.loadchunk new 1'), other]));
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

test('a large filter takes no room before it is used, and finds what it has when all of it is on disk', async () => {
  const home = new Home(seededRandom(1), undefined, onTheWire(2));
  await home.open();
  const write = async (...lines: string[]): Promise<string> => {
    const bodies = [{ kind: 'pipelined', commands: lines.map(words) }] as const;
    const [replies] = await home.append({
      featureLevel: FEATURE_LEVEL,
      timeMs: 1,
      seedHigh: 1,
      seedLow: 1,
      bodies,
    });
    await home.bag.until(home.checkpointer.runRound());
    home.state.evict(0);
    return replies!.join('');
  };
  const read = (line: string): Promise<string> => home.readArgv(words(line));
  assert.equal(await write('bf.reserve bf 0.001 100000000', 'cf.reserve cf 100000000'), '+OK\r\n+OK\r\n');
  const bytes = (await home.rows()).reduce((sum, [key, value]) => sum + key.length + value.length, 0);
  assert.ok(bytes < 1000, `${bytes} bytes`);
  assert.equal(await write('bf.add bf x', 'cf.add cf x', 'copy bf bf2'), ':1\r\n'.repeat(3));
  assert.equal(await read('bf.mexists bf x y'), '*2\r\n:1\r\n:0\r\n');
  assert.equal(await read('bf.mexists bf2 x y'), '*2\r\n:1\r\n:0\r\n');
  assert.equal(await write('cf.del cf x', 'cf.del cf x'), ':1\r\n:0\r\n');
  await noLeftovers(home);
});
