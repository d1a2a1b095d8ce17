/**
 * Each row on values that lie in pages, with nothing in memory: every record and every page that it touches is missing once, and reply and
 * state are those of whole values in memory.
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
import { CHECKPOINT, Home } from '../slot/home.js';
import { FakeSlot } from './fake-slot.js';
import { type Argv, run, show, words } from './harness.js';
import { NOW_MS, PREPARATION, PREPARED_MS_AGO, SCENARIOS } from './scenarios.js';
import { shownBy } from './shown.js';

/** So low that two elements are a tree. */
const LIMITS: BodyLimits = {
  inlineEntriesMax: 1,
  inlineBytesMax: 16,
  pageBytesTarget: 40,
  stringBytesMax: 45,
  chunkBytes: 5,
};
/** They answer in the order of the whole slot, of which the fake has one of its own, or with what only the slot itself knows. */
const OWN_REPLIES = new Set(['keys', 'scan', 'randomkey', 'watch']);

const context = (): WriteContext => ({
  nowMs: NOW_MS,
  random: seededRandom(7, 7),
  index: 42,
  featureLevel: FEATURE_LEVEL,
});

/** Answers with what the command's keys hold after it; then takes all back, so that the next one finds what was prepared. */
const trial: StateMachine<string> = {
  ...shownBy(show),
  read: (view, argv) => show(stateMachine.read(view, argv, context())),
  apply(txn, argv) {
    const { reply, failed } = stateMachine.apply(txn, argv, context());
    return { reply: failed ? show(reply) : `${show(reply)} ${contents(txn, argv)}`, failed: true };
  },
};

function contents(txn: Txn, argv: Argv): string {
  const names = new Set(stateMachine.keys(argv).map((key) => key.toString('latin1')));
  const lines = [...names].flatMap((name) => [`dump ${name || '""'}`, `pexpiretime ${name || '""'}`]);
  const replies = lines.map((line) => show(stateMachine.apply(txn, words(line), context()).reply));
  return [txn.size(), ...replies].join(' ');
}

const whole = new FakeSlot(NOW_MS - PREPARED_MS_AGO);
let isTrial = false;
const home = new Home(seededRandom(3), LIMITS, {
  ...trial,
  apply(txn, argv, ctx) {
    if (isTrial) return trial.apply(txn, argv, ctx);
    const { reply, failed } = stateMachine.apply(txn, argv, ctx);
    return { reply: show(reply), failed };
  },
  keys: trial.keys,
});

async function apply(argv: Argv, timeMs: number): Promise<string> {
  const bodies = [{ kind: 'pipelined' as const, commands: [argv] }];
  const [[reply]] = (await home.append({ featureLevel: 2, timeMs, seedHigh: 1, seedLow: 1, bodies })) as [
    [string],
  ];
  return reply;
}

before(async () => {
  await home.open(CHECKPOINT);
  for (const line of PREPARATION) {
    assert.equal(await apply(words(line), NOW_MS - PREPARED_MS_AGO), run(whole, line), line);
  }
  whole.nowMs = NOW_MS;
  isTrial = true;
  // What is dead goes with this one.
  await apply(words('type a'), NOW_MS);
  await home.bag.until(home.checkpointer.runRound());
});

async function reply(line: string, isCold: boolean): Promise<string> {
  const argv = words(line);
  const row = lookupCommand(argv);
  if (isCold) home.state.evict(0);
  return row !== undefined && isRead(row) ? home.readArgv(argv, NOW_MS) : apply(argv, NOW_MS);
}

for (const [name, lines] of Object.entries(SCENARIOS)) {
  test(`${name}: nothing of what it touches is in memory`, async () => {
    const faults = home.faults;
    for (const line of lines) {
      const argv = words(line);
      const row = lookupCommand(argv);
      const cold = await reply(line, true);
      const expected = OWN_REPLIES.has(name)
        ? await reply(line, false)
        : row !== undefined && isRead(row)
          ? trial.read(whole.begin(), argv, context())
          : trial.apply(whole.begin(), argv, context()).reply;
      assert.equal(cold, expected, line);
    }
    const hasKeys = lines.some((line) => stateMachine.keys(words(line)).length > 0);
    if (hasKeys) assert.ok(home.faults > faults, 'nothing was missing');
  });
}
