/**
 * Runs every command on paged values with nothing in memory, so that each record and page that it touches
 * faults once. The reply and the resulting state must equal those on unpaged values.
 */

import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isRead, lookupCommand } from '../../src/commands/core/command-table.js';
import { seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { Txn, WriteContext } from '../../src/slot/model/txn.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import { CHECKPOINT, StateHarness } from '../slot/state-harness.js';
import { FakeSlot } from './fake-slot.js';
import { type Argv, run, show, splitArgs } from './harness.js';
import { NOW_MS, PREPARATION, PREPARED_MS_AGO, SCENARIOS } from './scenarios.js';
import { withTextReplies } from './text-machine.js';

/** Limits so low that two elements need a tree. */
const LIMITS: BodyLimits = {
  inlineEntriesMax: 1,
  inlineBytesMax: 16,
  pageBytesTarget: 40,
  stringBytesMax: 45,
  chunkBytes: 5,
};
/**
 * The replies of these commands depend on the slot's key order or on its internal state, both of which differ
 * in the fake slot.
 */
const SLOT_SPECIFIC = new Set(['keys', 'scan', 'randomkey', 'watch']);

const context = (): WriteContext => ({
  nowMs: NOW_MS,
  random: seededRandom(7, 7),
  index: 42,
  featureLevel: FEATURE_LEVEL,
});

/**
 * Returns the reply together with the resulting contents of the command's keys. Then it discards the changes,
 * so that the next command sees the prepared state.
 */
const dryRunMachine: StateMachine<string> = {
  ...withTextReplies(show),
  read: (view, argv) => show(stateMachine.read(view, argv, context())),
  apply(txn, argv) {
    const { reply, failed } = stateMachine.apply(txn, argv, context());
    return { reply: failed ? show(reply) : `${show(reply)} ${contents(txn, argv)}`, failed: true };
  },
};

function contents(txn: Txn, argv: Argv): string {
  const names = new Set(stateMachine.keys(argv).map((key) => key.toString('latin1')));
  const lines = [...names].flatMap((name) => [`dump ${name || '""'}`, `pexpiretime ${name || '""'}`]);
  const replies = lines.map((line) => show(stateMachine.apply(txn, splitArgs(line), context()).reply));
  return [txn.size(), ...replies].join(' ');
}

const model = new FakeSlot(NOW_MS - PREPARED_MS_AGO);
let isDryRun = false;
const harness = new StateHarness(seededRandom(3), LIMITS, {
  ...dryRunMachine,
  apply(txn, argv, ctx) {
    if (isDryRun) return dryRunMachine.apply(txn, argv, ctx);
    const { reply, failed } = stateMachine.apply(txn, argv, ctx);
    return { reply: show(reply), failed };
  },
  keys: dryRunMachine.keys,
});

async function apply(argv: Argv, timeMs: number): Promise<string> {
  const bodies = [{ kind: 'pipelined' as const, commands: [argv] }];
  const [[reply]] = (await harness.append({ featureLevel: 2, timeMs, seedHigh: 1, seedLow: 1, bodies })) as [
    [string],
  ];
  return reply;
}

before(async () => {
  await harness.open(CHECKPOINT);
  for (const line of PREPARATION) {
    assert.equal(await apply(splitArgs(line), NOW_MS - PREPARED_MS_AGO), run(model, line), line);
  }
  model.nowMs = NOW_MS;
  isDryRun = true;
  // This entry removes the expired keys.
  await apply(splitArgs('type a'), NOW_MS);
  await harness.tasks.until(harness.checkpointer.runRound());
});

async function reply(line: string, isCold: boolean): Promise<string> {
  const argv = splitArgs(line);
  const spec = lookupCommand(argv);
  if (isCold) harness.state.evict(0);
  return spec !== undefined && isRead(spec) ? harness.readArgv(argv, NOW_MS) : apply(argv, NOW_MS);
}

for (const [name, lines] of Object.entries(SCENARIOS)) {
  test(`${name}: gives the same result with nothing in memory`, async () => {
    const faults = harness.faults;
    for (const line of lines) {
      const argv = splitArgs(line);
      const spec = lookupCommand(argv);
      const cold = await reply(line, true);
      const expected = SLOT_SPECIFIC.has(name)
        ? await reply(line, false)
        : spec !== undefined && isRead(spec)
          ? dryRunMachine.read(model.begin(), argv, context())
          : dryRunMachine.apply(model.begin(), argv, context()).reply;
      assert.equal(cold, expected, line);
    }
    const hasKeys = lines.some((line) => stateMachine.keys(splitArgs(line)).length > 0);
    if (hasKeys) assert.ok(harness.faults > faults, 'no page fault occurred');
  });
}
