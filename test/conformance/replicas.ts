/**
 * Three replicas of one slot that apply the same log, each with its own checkpoints, evictions, crashes and
 * restarts. They must return the same replies and end with the same state.
 */
import assert from 'node:assert/strict';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isRead, resolveCommand } from '../../src/commands/core/command-table.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { encodeReply, type Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { CommandEntry } from '../../src/slot/model/log-entry.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';
import type { BodyLimits } from '../../src/slot/model/value-body.js';
import type { Argv } from '../commands/harness.js';
import { withTextReplies } from '../commands/text-machine.js';
import { assertNoLeakedRows } from '../slot/leak-check.js';
import { CHECKPOINT, StateHarness } from '../slot/state-harness.js';
import { readRows } from '../storage/plain-state.js';
import type { Step, StepRunner } from './steps.js';

/** Low enough that even a few elements are stored in pages. */
export const LIMITS: BodyLimits = {
  inlineEntriesMax: 3,
  inlineBytesMax: 80,
  pageBytesTarget: 100,
  stringBytesMax: 60,
  chunkBytes: 24,
};

/** Maximum number of steps in one log entry. */
const ENTRY_STEPS_MAX = 8;

export class Replicas implements StepRunner {
  private readonly random: Random;
  private readonly harnesses: readonly StateHarness[];
  private timeMs = 0;

  private constructor(seed: number, protocol: Protocol) {
    this.random = seededRandom(seed, 77);
    this.harnesses = [1, 2, 3].map(
      (number) => new StateHarness(seededRandom(seed, number), LIMITS, onTheWire(protocol)),
    );
  }

  static async open(seed: number, protocol: Protocol): Promise<Replicas> {
    const replicas = new Replicas(seed, protocol);
    for (const harness of replicas.harnesses) await harness.open(CHECKPOINT);
    return replicas;
  }

  /**
   * Runs the steps. Writes are appended to the log, several per entry. Each read is served by a random
   * replica.
   */
  async run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]> {
    const replies: (readonly Reply[])[] = [];
    let writes: Step[] = [];
    const write = async (): Promise<void> => {
      if (writes.length > 0) replies.push(...(await this.append(writes)));
      writes = [];
    };
    if (nowMs > this.timeMs) await this.advanceTime(nowMs);
    for (const step of steps) {
      const request = resolveCommand(step.commands[0]!);
      const isReading = !step.isAtomic && (request.kind === 'rejected' || isRead(request.spec));
      if (isReading || writes.length === ENTRY_STEPS_MAX) await write();
      if (isReading) replies.push([await this.read(step.commands[0]!)]);
      else writes.push(step);
    }
    await write();
    return replies;
  }

  /** Checks that all replicas have the same state and contain no unreachable rows. */
  async compare(): Promise<void> {
    const states: (readonly string[])[] = [];
    for (const harness of this.harnesses) {
      await assertNoLeakedRows(harness);
      states.push(readRows(harness.state.stateId, await harness.rows()).state);
    }
    for (const state of states) assert.deepEqual(state, states[0]);
  }

  async stop(): Promise<void> {}

  /**
   * Advances the time with an empty entry, which removes expired keys. Reads never use a time that is not in
   * the log.
   */
  private async advanceTime(nowMs: number): Promise<void> {
    this.timeMs = nowMs;
    await this.append([]);
  }

  private async append(steps: readonly Step[]): Promise<readonly (readonly Reply[])[]> {
    const { random } = this;
    const entry: CommandEntry = {
      featureLevel: FEATURE_LEVEL,
      timeMs: this.timeMs,
      seedHigh: random.u32(),
      seedLow: random.u32(),
      bodies: steps.map(({ isAtomic, commands }) => ({ kind: isAtomic ? 'atomic' : 'pipelined', commands })),
    };
    const [first, ...others] = this.harnesses;
    const replies = await this.applyOn(first!, entry);
    for (const harness of others) {
      const same = await this.applyOn(harness, entry);
      const isEqual = replies.every((group, i) => group.every((reply, at) => reply === same[i]![at]));
      if (!isEqual) assert.deepEqual(same, replies, 'replicas returned different replies');
    }
    return replies.map((group) => group.map(decoded));
  }

  private async applyOn(harness: StateHarness, entry: CommandEntry): Promise<string[][]> {
    await this.injectFault(harness);
    return harness.append(entry);
  }

  private async read(argv: Argv): Promise<Reply> {
    const harness = this.harnesses[this.random.below(this.harnesses.length)]!;
    await this.injectFault(harness);
    return decoded(await harness.readArgv(argv));
  }

  private async injectFault(harness: StateHarness): Promise<void> {
    const roll = this.random.below(400);
    if (roll === 0) await harness.restart(this.random.below(2) === 0);
    else if (roll < 20) await harness.tasks.until(harness.checkpointer.runRound());
    if (roll < 100) harness.state.evict(0);
  }
}

/** Returns a state machine whose replies are encoded as clients receive them. */
export function onTheWire(protocol: Protocol): StateMachine<string> {
  const writer = new ReplyWriter();
  const encoded = (reply: Reply): string => {
    encodeReply(reply, protocol, writer);
    return writer.take().toString('latin1');
  };
  return withTextReplies(encoded);
}

function decoded(bytes: string): Reply {
  const decoder = new ReplyDecoder();
  decoder.feed(Buffer.from(bytes, 'latin1'));
  const reply = decoder.next();
  assert.ok(reply !== undefined, 'the reply is complete');
  return reply;
}
