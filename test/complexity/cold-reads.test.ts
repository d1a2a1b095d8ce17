/** Runs the reads of `cold-cases.ts` on a leader with an empty buffer pool, under its lease and ahead of a write. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lookupCommand } from '../../src/commands/core/command-table.js';
import { BODY_LIMITS } from '../../src/slot/model/value-body.js';
import type { SlotSettings } from '../../src/slot/slot.js';
import { show } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { formatOutcome, GroupHarness, SETTINGS, SNAPSHOT } from '../slot/group-harness.js';
import { COLD_KINDS, expand } from './cold-cases.js';
import { PageTrace } from './cold-store.js';
import { SMALL_PAGES } from './complexity.js';

const N = 300;
/** Without inline reads, a command restarts for each level of each tree. */
const OVERHEAD_MAX = 8;

class Leader {
  private constructor(private readonly group: GroupHarness) {}

  static async create(fill: string, settings: Partial<SlotSettings>): Promise<Leader> {
    const raft = { ...SETTINGS.raft, proposalBytesMax: 1 << 20 };
    const all = { ...SETTINGS, raft, poolBytes: 1 << 30, readBytesMax: 1 << 30, ...settings };
    const group = new GroupHarness(1, all, SNAPSHOT, false, withTextReplies(show));
    // Commands that choose at random must do so alike in each run.
    (await group.elect()).slot.env.random.u32 = () => 1;
    const leader = new Leader(group);
    await leader.run(['write', fill]);
    await group.clock.settle(group.leader.checkpointer.runRound());
    return leader;
  }

  get slot() {
    return this.group.leader.slot;
  }

  /** Sends a pipeline as a node does. No time passes. */
  async run(...requests: (readonly [kind: 'read' | 'write', line: string])[]): Promise<string[]> {
    const results = new Map<number, string>();
    for (const [at, [kind, line]] of requests.entries()) {
      const body = { kind: 'pipelined', commands: expand(line, N) } as const;
      const replies = kind === 'read' ? this.slot.admission.tryReadNow('s', body, 0) : undefined;
      const request = { session: 's', kind, body, allowFollowerRead: false, deadlineMs: Infinity };
      if (replies !== undefined) results.set(at, formatOutcome({ kind: 'done', replies }));
      else
        this.slot.execute({ ...request, done: (outcome) => void results.set(at, formatOutcome(outcome)) }, 0);
    }
    for (let turn = 0; results.size < requests.length && turn < 1000; turn++) await this.group.clock.pass(0);
    assert.equal(results.size, requests.length, `${requests}`);
    assert.deepEqual(this.group.leader.fatal, []);
    return requests.map((_, at) => results.get(at)!);
  }
}

for (const inlineReadMicros of [0, 60])
  test(`cold reads match warm ones, in bounded work, with inline-read-micros ${inlineReadMicros}`, async (t) => {
    const usual = { ...BODY_LIMITS };
    Object.assign(BODY_LIMITS, SMALL_PAGES);
    t.after(() => void Object.assign(BODY_LIMITS, usual));
    for (const { fill, calls } of COLD_KINDS) {
      const leader = await Leader.create(fill, { inlineReadMicros });
      const { state, shared } = leader.slot;
      const warm = [];
      for (const line of calls.filter((call) =>
        expand(call, 2).every((argv) => 'read' in lookupCommand(argv)!),
      )) {
        const trace = new PageTrace();
        warm.push({ line, trace, expected: await trace.during(() => leader.run(['read', line])) });
      }
      for (const { line, trace, expected } of warm) {
        state.evict(0);
        const cold = new PageTrace();
        assert.deepEqual(await cold.during(() => leader.run(['read', line])), expected, line);
        const work = trace.accesses + 8 * trace.pagesUsed + N;
        assert.ok(cold.accesses <= OVERHEAD_MAX * work, `${line}: ${cold.accesses} accesses for ${work}`);
        state.evict(0);
        const [, reply] = await leader.run(['write', 'del other'], ['read', line], ['write', 'del other']);
        assert.equal(reply, expected[0], line);
        assert.equal(shared.pool.pinnedBytes, 0, line);
      }
    }
  });

test('the limit of a read counts only its own pages, and does not apply to writes', async () => {
  const leader = await Leader.create(`rpush K <${'x'.repeat(600)}$> ; copy K S ; copy K T`, {
    readBytesMax: 65_536,
  });
  const expected = await leader.run(['read', 'lindex S 200']);
  leader.slot.state.evict(0);
  const [, small, large, afterLarge, last] = await leader.run(
    ['write', 'lrem K 0 absent'],
    ['read', 'lindex S 200'],
    ['read', 'lrange S 0 -1'],
    ['read', 'lindex T 200'],
    ['write', 'linsert T before absent x'],
  );
  assert.deepEqual([small, afterLarge], [expected[0], expected[0]]);
  assert.match(large!, /replyTooLarge/);
  assert.match(last!, /-1/);
});
