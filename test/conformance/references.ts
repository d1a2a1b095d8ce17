/**
 * The references that replicas are compared with: a real Redis, and an in-memory model for the commands that
 * it lacks.
 */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { RealRedis } from '../../testkit/redis-server.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show } from '../commands/harness.js';
import { overTheWire } from './pair.js';
import type { Step, StepRunner } from './steps.js';

const MULTI = [Buffer.from('multi')];
const EXEC = [Buffer.from('exec')];
/**
 * Redis's SORT mistakes an errno left by an earlier command for its own error. This command is sent before
 * SORT to reset errno.
 */
export const RESET_ERRNO = ['xrange', 'nothing', '18446744073709551615', '+'].map((word) =>
  Buffer.from(word),
);

export class RedisReference implements StepRunner {
  private constructor(private readonly redis: RealRedis) {}

  static async start(protocol: Protocol): Promise<RedisReference> {
    const redis = await RealRedis.start();
    await redis.send([Buffer.from('hello'), Buffer.from(String(protocol))]);
    return new RedisReference(redis);
  }

  async run(steps: readonly Step[]): Promise<readonly (readonly Reply[])[]> {
    const cleaned = steps.map(({ isAtomic, commands }) => ({
      isAtomic,
      sentCommands: withErrnoReset(commands),
    }));
    const sent = cleaned.flatMap(({ isAtomic, sentCommands }) =>
      isAtomic ? [MULTI, ...sentCommands, EXEC] : sentCommands,
    );
    const replies = (await this.redis.sendAll(sent)).values();
    return cleaned.map(({ isAtomic, sentCommands }) => {
      if (!isAtomic) return sentCommands.map(() => replies.next().value!).slice(-1);
      for (let queued = 0; queued <= sentCommands.length; queued++) replies.next();
      const all: Reply = replies.next().value!;
      assert.ok(all.kind === 'array', `EXEC returned ${show(all)}: ${sentCommands.join('; ')}`);
      return all.items.filter((_, at) => sentCommands[at] !== RESET_ERRNO);
    });
  }

  stop(): Promise<void> {
    return this.redis.stop();
  }
}

function withErrnoReset(commands: readonly Argv[]): readonly Argv[] {
  return commands.flatMap((argv) => (argv[0]!.toString().startsWith('sort') ? [RESET_ERRNO, argv] : [argv]));
}

/**
 * Runs the same command handlers on plain in-memory values without pages, so any difference is caused by the
 * storage layer.
 */
export class ModelReference implements StepRunner {
  private readonly slot = new FakeSlot(0);

  constructor(private readonly protocol: Protocol) {}

  async run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]> {
    this.slot.nowMs = nowMs;
    return steps.map(({ isAtomic, commands }) => {
      const replies = isAtomic
        ? this.runAtomically(commands)
        : commands.map((argv) => execute(this.slot, argv));
      return replies.map((reply) => overTheWire(reply, this.protocol));
    });
  }

  async stop(): Promise<void> {}

  private runAtomically(commands: readonly Argv[]): readonly Reply[] {
    const txn = this.slot.begin();
    const replies = commands.map((argv) => {
      const savepoint = txn.savepoint();
      const { reply, failed } = stateMachine.apply(txn, argv, this.slot.context());
      if (failed) savepoint.rollBack();
      else savepoint.release();
      return reply;
    });
    this.slot.commit(txn);
    return replies;
  }
}
