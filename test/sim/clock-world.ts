/** A simulated cluster whose wall clocks a test sets, with a client that survives restarts. */
import type { Reply } from '../../src/resp/reply.js';
import { QUIET_WORLD } from './crash-script.js';
import { EPOCH_MS } from './sim-env.js';
import type { SimMachine } from './sim-machine.js';
import { runWorld } from './simulate.js';
import type { Scenario } from './swarm.js';
import { encodeCommand } from './workload.js';
import type { World } from './world.js';

export const HOUR_MS = 3_600_000;
/** A correction must be complete after this much virtual time. */
export const CORRECTION_MS = 3000;
const WAIT_MS_MAX = 30_000;

export type Value = string | number | null | readonly Value[];

export class ClockWorld {
  constructor(readonly world: World) {}

  /** The true time. */
  get nowMs(): number {
    return Math.floor(EPOCH_MS + this.world.scheduler.nowMs);
  }

  /** The machine that leads the first slot. */
  get leader(): SimMachine {
    const [groupId] = this.world.groupIds();
    return this.world.machines.find(({ node }) => node?.replicas.get(groupId!)?.isLeader)!;
  }

  setClocks(offsetMs: number, machines: readonly SimMachine[] = this.world.machines): void {
    for (const { clock } of machines) clock.wallOffsetMs = offsetMs;
  }

  async pass(ms: number): Promise<void> {
    await this.world.scheduler.runUntil(this.world.scheduler.nowUs + ms * 1000);
  }

  /** Kills all machines, calls `whileDown`, and starts them again. */
  async restart(whileDown: () => void | Promise<void> = () => {}): Promise<void> {
    const { world } = this;
    for (const machine of world.machines) world.endMachine(machine, 'kill');
    await whileDown();
    for (const machine of world.machines) world.bootIfDown(machine);
    await world.wait('leaders', WAIT_MS_MAX, () => world.allLed());
  }

  /** Waits until all replicas have applied the same entries. */
  converge(): Promise<void> {
    return this.world.wait('equal replicas', WAIT_MS_MAX, () => this.world.allEqual());
  }

  /** Sends commands, whose words are separated by spaces, as one pipeline on a new connection. An error is returned as `-text`. */
  async ask(...commands: readonly string[]): Promise<Value[]> {
    const replies: Value[] = [];
    const events = { reply: (reply: Reply) => void replies.push(valueIn(reply)), closed: () => {} };
    const client = this.world.connect(1, events)!;
    client.send(Buffer.concat(commands.map((command) => encodeCommand(command.split(' ')))));
    await this.world.wait('replies', WAIT_MS_MAX, () => replies.length === commands.length);
    client.abort();
    return replies;
  }
}

/** Starts a cluster whose clocks are all off by `offsetMs`. */
export async function withClocks(
  { seed = 1, offsetMs = 0, ...scenario }: Partial<Scenario> & { seed?: number; offsetMs?: number },
  story: (cluster: ClockWorld) => Promise<void>,
): Promise<void> {
  // The stories check slot time themselves, more strictly than the simulator can.
  const lenient = { wallOffsetMsMax: 1e12, slots: 1 };
  await runWorld({ seed, scenario: { ...QUIET_WORLD, ...lenient, ...scenario } }, async (world) => {
    const cluster = new ClockWorld(world);
    cluster.setClocks(offsetMs);
    await world.start();
    await story(cluster);
    await cluster.converge();
    return 0;
  });
}

function valueIn(reply: Reply): Value {
  if (reply.kind === 'array') return reply.items.map(valueIn);
  if (reply.kind === 'bulk') return reply.bytes.toString();
  if (reply.kind === 'integer') return Number(reply.value);
  if (reply.kind === 'error') return `-${reply.text}`;
  if (reply.kind === 'simple') return reply.text;
  if (reply.kind === 'null') return null;
  throw new Error(`unexpected reply ${reply.kind}`);
}
