/** Tests which reads count as ones that a paused leader could have served with stale data. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkWakeReads } from '../../jepsen-style/checkers/wake-reads.js';
import { buildHistory, type HistoryEvent, NEMESIS_PROCESS } from '../../jepsen-style/history.js';

type Step = readonly [what: 'strike' | 'woke' | 'invoke' | 'ok', f?: string, process?: number, node?: number];

/** Node 1 is the paused node. All operations use one key. */
function check(...steps: readonly Step[]) {
  const events = steps.map(([what, f = '', process = 0, node = 1], seq): HistoryEvent => {
    const common = { seq, t: seq, node, value: null };
    if (what === 'strike' || what === 'woke') {
      return { ...common, process: NEMESIS_PROCESS, f: what, key: null, type: 'info' };
    }
    return { ...common, process, f, key: 'k', type: what };
  });
  return checkWakeReads(buildHistory(events));
}

const overwrite: readonly Step[] = [
  ['invoke', 'write', 1, 2],
  ['ok', 'write', 1, 2],
];

test('a read counts if its key was written through another node during the pause', () => {
  const [result] = check(['strike'], ...overwrite, ['invoke', 'read'], ['woke'], ['ok', 'read']);
  assert.equal(result?.verdict, 'pass');
});

test('a read does not count if it precedes the write, goes to another node, or returns before the node resumes', () => {
  const early = check(['strike'], ['invoke', 'read'], ...overwrite, ['woke'], ['ok', 'read']);
  const elsewhere = check(['strike'], ...overwrite, ['invoke', 'read', 0, 3], ['woke'], ['ok', 'read', 0, 3]);
  const replied = check(['strike'], ...overwrite, ['invoke', 'read'], ['ok', 'read'], ['woke']);
  const written = check(...overwrite, ['strike'], ['invoke', 'read'], ['woke'], ['ok', 'read']);
  for (const [result] of [early, elsewhere, replied, written]) assert.equal(result?.verdict, 'invalid');
});

test('there is no result if no node was paused', () => {
  assert.deepEqual(check(['strike'], ...overwrite, ['strike']), []);
});
