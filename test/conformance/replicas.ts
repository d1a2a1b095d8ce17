/**
 * Three replicas of one slot that apply the same log, each with its own checkpoints, evictions, crashes and restarts: they must give the
 * same replies, and end up with the same state.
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
import { shownBy } from '../commands/shown.js';
import { CHECKPOINT, Home } from '../slot/home.js';
import { noLeftovers } from '../slot/leftovers.js';
import { readRows } from '../storage/plain-state.js';
import type { Machine, Step } from './steps.js';

/** So low that a handful of elements lies in pages. */
export const LIMITS: BodyLimits = {
  inlineEntriesMax: 3,
  inlineBytesMax: 80,
  pageBytesTarget: 100,
  stringBytesMax: 60,
  chunkBytes: 24,
};

/** Steps that one entry of the log holds. */
const ENTRY_STEPS_MAX = 8;

export class Replicas implements Machine {
  private readonly random: Random;
  private readonly homes: readonly Home[];
  private timeMs = 0;

  private constructor(seed: number, protocol: Protocol) {
    this.random = seededRandom(seed, 77);
    this.homes = [1, 2, 3].map((one) => new Home(seededRandom(seed, one), LIMITS, onTheWire(protocol)));
  }

  static async open(seed: number, protocol: Protocol): Promise<Replicas> {
    const replicas = new Replicas(seed, protocol);
    for (const home of replicas.homes) await home.open(CHECKPOINT);
    return replicas;
  }

  /** What changes something goes into the log, several steps an entry; each read is answered by one of the replicas. */
  async run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]> {
    const replies: (readonly Reply[])[] = [];
    let writes: Step[] = [];
    const write = async (): Promise<void> => {
      if (writes.length > 0) replies.push(...(await this.append(writes)));
      writes = [];
    };
    if (nowMs > this.timeMs) await this.moveTime(nowMs);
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

  /** The states are alike, and hold nothing that isn't reached. */
  async compare(): Promise<void> {
    const states: (readonly string[])[] = [];
    for (const home of this.homes) {
      await noLeftovers(home);
      states.push(readRows(home.state.stateId, await home.rows()).state);
    }
    for (const state of states) assert.deepEqual(state, states[0]);
  }

  async stop(): Promise<void> {}

  /** By an entry of its own, which removes what is due: nobody reads at a time that the log doesn't know. */
  private async moveTime(nowMs: number): Promise<void> {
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
    const [first, ...others] = this.homes;
    const replies = await this.applied(first!, entry);
    for (const home of others) {
      const same = await this.applied(home, entry);
      const isAlike = replies.every((group, i) => group.every((reply, at) => reply === same[i]![at]));
      if (!isAlike) assert.deepEqual(same, replies, 'replicas answer differently');
    }
    return replies.map((group) => group.map(decoded));
  }

  private async applied(home: Home, entry: CommandEntry): Promise<string[][]> {
    await this.disturb(home);
    return home.append(entry);
  }

  private async read(argv: Argv): Promise<Reply> {
    const home = this.homes[this.random.below(this.homes.length)]!;
    await this.disturb(home);
    return decoded(await home.readArgv(argv));
  }

  private async disturb(home: Home): Promise<void> {
    const rng = this.random.below(400);
    if (rng === 0) await home.restart(this.random.below(2) === 0);
    else if (rng < 20) await home.bag.until(home.checkpointer.runRound());
    if (rng < 100) home.state.evict(0);
  }
}

/** Commands with their replies as clients get them. */
export function onTheWire(protocol: Protocol): StateMachine<string> {
  const writer = new ReplyWriter();
  const encoded = (reply: Reply): string => {
    encodeReply(reply, protocol, writer);
    return writer.take().toString('latin1');
  };
  return shownBy(encoded);
}

function decoded(bytes: string): Reply {
  const decoder = new ReplyDecoder();
  decoder.feed(Buffer.from(bytes, 'latin1'));
  const reply = decoder.next();
  assert.ok(reply !== undefined, 'a reply is whole');
  return reply;
}
