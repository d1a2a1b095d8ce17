/** The other halves that replicas are compared with: a real Redis, and whole values in memory for commands that it doesn't have. */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { RealRedis } from '../../testkit/redis-server.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { type Argv, execute, show } from '../commands/harness.js';
import { overTheWire } from './pair.js';
import type { Machine, Step } from './steps.js';

const MULTI = [Buffer.from('multi')];
const EXEC = [Buffer.from('exec')];
/** Redis' SORT takes an error that an earlier command has left (errno) for its own: this one comes before it, and leaves none. */
const CLEAN = ['xrange', 'nothing', '18446744073709551615', '+'].map((word) => Buffer.from(word));

export class RedisMachine implements Machine {
  private constructor(private readonly redis: RealRedis) {}

  static async start(protocol: Protocol): Promise<RedisMachine> {
    const redis = await RealRedis.start();
    await redis.send([Buffer.from('hello'), Buffer.from(String(protocol))]);
    return new RedisMachine(redis);
  }

  async run(steps: readonly Step[]): Promise<readonly (readonly Reply[])[]> {
    const cleaned = steps.map(({ isAtomic, commands }) => ({ isAtomic, asked: withClean(commands) }));
    const sent = cleaned.flatMap(({ isAtomic, asked }) => (isAtomic ? [MULTI, ...asked, EXEC] : asked));
    const replies = (await this.redis.sendAll(sent)).values();
    return cleaned.map(({ isAtomic, asked }) => {
      if (!isAtomic) return asked.map(() => replies.next().value!).slice(-1);
      for (let queued = 0; queued <= asked.length; queued++) replies.next();
      const all: Reply = replies.next().value!;
      assert.ok(all.kind === 'array', `EXEC answered ${show(all)}: ${asked.join('; ')}`);
      return all.items.filter((_, at) => asked[at] !== CLEAN);
    });
  }

  stop(): Promise<void> {
    return this.redis.stop();
  }
}

function withClean(commands: readonly Argv[]): readonly Argv[] {
  return commands.flatMap((argv) => (argv[0]!.toString().startsWith('sort') ? [CLEAN, argv] : [argv]));
}

/** The same handlers on values that are whole, never leave memory and know no pages: what remains is what storage does to them. */
export class ModelMachine implements Machine {
  private readonly slot = new FakeSlot(0);

  constructor(private readonly protocol: Protocol) {}

  async run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]> {
    this.slot.nowMs = nowMs;
    return steps.map(({ isAtomic, commands }) => {
      const replies = isAtomic ? this.together(commands) : commands.map((argv) => execute(this.slot, argv));
      return replies.map((reply) => overTheWire(reply, this.protocol));
    });
  }

  async stop(): Promise<void> {}

  private together(commands: readonly Argv[]): readonly Reply[] {
    const txn = this.slot.begin();
    const replies = commands.map((argv) => {
      const back = txn.savepoint();
      const { reply, failed } = stateMachine.apply(txn, argv, this.slot.context());
      if (failed) back();
      return reply;
    });
    this.slot.commit(txn);
    return replies;
  }
}
