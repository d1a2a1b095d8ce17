/**
 * A workload of registers, each a string or a field of a large hash. A register has one client at a time, so a read
 * must return the last acknowledged value, or one whose write had an unknown outcome.
 */
import assert from 'node:assert/strict';
import type { Reply } from '../../../src/resp/reply.js';
import type { Random } from '../../../src/runtime/random.js';
import type { SimCluster } from '../sim-cluster.js';
import { encodeCommand } from '../workload.js';

const [STRINGS, HASHES, FIELDS] = [24, 3, 6];
const CLIENTS = 3;
/** A few fields of this size make a hash too large for its record. */
const FIELD_BYTES = 900;
const REPLY_US_MAX = 60_000_000;

interface Register {
  /** The key, and the field if it is a hash. */
  readonly address: readonly string[];
  acknowledged: string;
  readonly uncertain: Set<string>;
}

/** Sends one pipeline through a new connection, and resolves with the replies as text. */
export function send(
  sim: SimCluster,
  machine: number,
  ...commands: readonly (readonly string[])[]
): Promise<string[]> {
  return new Promise((resolve) => {
    const replies: string[] = [];
    const closed = (): void => resolve(commands.map((_, at) => replies[at] ?? '-UNCERTAIN'));
    const reply = (reply: Reply): void => {
      if (replies.push(toText(reply)) < commands.length) return;
      resolve(replies);
      client!.abort();
    };
    const client = sim.connect(machine, { reply, closed });
    if (client === undefined) resolve(commands.map(() => '-LOADING'));
    else client.send(Buffer.concat(commands.map(encodeCommand)));
  });
}

function toText(reply: Reply): string {
  if (reply.kind === 'error') return `-${reply.text}`;
  if (reply.kind === 'bulk') return reply.bytes.toString();
  return 'text' in reply ? reply.text : 'value' in reply ? String(reply.value) : '';
}

export function settle<Result>(sim: SimCluster, promise: Promise<Result>): Promise<Result> {
  return sim.scheduler.settle(promise, REPLY_US_MAX, 'the test');
}

export class Registers {
  private readonly all: readonly Register[] = [
    ...Array.from({ length: STRINGS }, (_, at) => [`string${at}`]),
    ...Array.from({ length: HASHES * FIELDS }, (_, at) => [`hash${at % HASHES}`, `field${at}`]),
  ].map((address) => ({ address, acknowledged: '', uncertain: new Set() }));
  private writes = 0;

  constructor(
    private readonly sim: SimCluster,
    private readonly random: Random,
  ) {}

  async fill(): Promise<void> {
    await settle(this.sim, Promise.all(this.all.map((register) => this.write(register))));
  }

  /** Writes until one write has been acknowledged. */
  async writeOne(): Promise<void> {
    const register = this.all[0]!;
    for (const { acknowledged } = register; register.acknowledged === acknowledged;)
      await settle(this.sim, this.write(register));
  }

  /** Makes each client send this many commands. */
  async run(commands: number): Promise<void> {
    const { all, random } = this;
    const runClient = async (_: unknown, client: number): Promise<void> => {
      const own = all.filter((_, at) => at % CLIENTS === client);
      for (let sent = 0; sent < commands; sent++) {
        const register = own[random.below(own.length)]!;
        await (random.below(2) === 0 ? this.write(register) : this.read(register));
      }
    };
    await settle(this.sim, Promise.all(Array.from({ length: CLIENTS }, runClient)));
  }

  async assertAllReadable(): Promise<void> {
    const replies = await settle(this.sim, Promise.all(this.all.map((register) => this.read(register))));
    assert.deepEqual(
      replies.filter((reply) => reply.startsWith('-')),
      [],
    );
  }

  private async write(register: Register): Promise<void> {
    const isField = register.address.length > 1;
    const value = `value ${++this.writes}`.padEnd(isField ? FIELD_BYTES : this.random.below(80), '.');
    const reply = await this.call([isField ? 'HSET' : 'SET', ...register.address, value]);
    if (reply.startsWith('-UNCERTAIN')) register.uncertain.add(value);
    else if (!reply.startsWith('-')) register.acknowledged = value;
  }

  private async read({ address, acknowledged, uncertain }: Register): Promise<string> {
    const reply = await this.call([address.length > 1 ? 'HGET' : 'GET', ...address]);
    if (!reply.startsWith('-') && !uncertain.has(reply))
      assert.equal(reply, acknowledged, `wrong value of ${address}`);
    return reply;
  }

  private async call(argv: readonly string[]): Promise<string> {
    const [reply] = await send(this.sim, 1 + this.random.below(this.sim.machines.length), argv);
    assert.match(reply!, /^(?!-)|^-(UNCERTAIN the command|CLUSTERDOWN|TRYAGAIN|LOADING)/);
    return reply!;
  }
}
