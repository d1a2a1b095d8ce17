/** An exception while a request is announced or routed would stop the node, so no arguments may cause one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  commandTable,
  isLocal,
  resolveCommand,
  validateRequest,
} from '../../src/commands/core/command-table.js';
import { seededRandom } from '../../src/runtime/random.js';
import { toArgs } from '../../src/util/bytes.js';
import { SessionHarness, table } from './session-harness.js';

const WORDS = [
  'k',
  '',
  '0',
  '1',
  '2',
  '-1',
  '*',
  'help',
  'memory',
  'limit',
  'by',
  'get',
  'store',
  'streams',
  'match',
];
const REQUESTS_PER_COMMAND = 200;

test('every command can be announced with any arguments, and routed with all that pass validation', () => {
  const sharded = table(0, 'default', 4);
  const harness = new SessionHarness(sharded);
  const announced = new Set<unknown>();
  harness.deps.router.local.expectRead = (_groupId, key) => void announced.add(key?.constructor);
  const { session } = harness.connect();
  const random = seededRandom(1);
  for (const { name, arity } of commandTable)
    for (let count = 0; count < REQUESTS_PER_COMMAND; count++) {
      const words = name.split('|');
      const length = arity > 0 ? arity : random.below(4) - arity;
      while (words.length < length) words.push(WORDS[random.below(WORDS.length)]!);
      const request = resolveCommand(toArgs(...words));
      if (request.kind === 'rejected') continue;
      assert.doesNotThrow(() => {
        session.expect(request.argv);
        assert.ok(request.keys.every(Buffer.isBuffer));
        if (!isLocal(request.spec) && validateRequest(request) === undefined)
          session.slots.planRequest(sharded, request);
      }, words.join(' '));
    }
  assert.deepEqual([...announced], [Buffer]);
});

test('JSON.DEBUG HELP has no key, and works on a table with several slots', async () => {
  assert.match(
    await new SessionHarness(table(0, 'default', 4)).connect().send('JSON.DEBUG HELP'),
    /MEMORY <key>/,
  );
});
