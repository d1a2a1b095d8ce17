/** A simulated cluster whose wall clocks a test sets, with a client that survives restarts. */
import type { Reply } from '../../src/resp/reply.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import type { Scenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';
import { EPOCH_MS } from './sim-env.js';
import type { SimMachine } from './sim-machine.js';
import { runSimulation } from './simulate.js';
import { encodeCommand } from './workload.js';

export const HOUR_MS = 3_600_000;
/** A correction must be complete after this much virtual time. */
export const CORRECTION_MS = 3000;
const WAIT_MS_MAX = 30_000;

export type Value = string | number | null | readonly Value[];

export class ClockCluster {
  constructor(readonly sim: SimCluster) {}

  /** The true time. */
  get nowMs(): number {
    return Math.floor(EPOCH_MS + this.sim.scheduler.nowMs);
  }

  /** The machine that leads the first slot. */
  get leader(): SimMachine {
    const [groupId] = this.sim.groupIds();
    return this.sim.machines.find(({ node }) => node?.replicas.get(groupId!)?.isLeader)!;
  }

  setClocks(offsetMs: number, machines: readonly SimMachine[] = this.sim.machines): void {
    for (const { clock } of machines) clock.wallOffsetMs = offsetMs;
  }

  async advance(ms: number): Promise<void> {
    await this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + ms * 1000);
  }

  /** Kills all machines, calls `whileDown`, and starts them again. */
  async restart(whileDown: () => void | Promise<void> = () => {}): Promise<void> {
    const { sim } = this;
    for (const machine of sim.machines) sim.stopMachine(machine, 'kill');
    await whileDown();
    for (const machine of sim.machines) sim.bootIfDown(machine);
    await sim.wait('leaders', WAIT_MS_MAX, () => sim.allHaveLeaders());
  }

  /** Waits until all replicas have applied the same entries. */
  converge(): Promise<void> {
    return this.sim.wait('equal replicas', WAIT_MS_MAX, () => this.sim.hasConverged());
  }

  /**
   * Sends commands, whose arguments are separated by spaces, as one pipeline on a new connection. An error is
   * returned as `-text`.
   */
  async execute(...commands: readonly string[]): Promise<Value[]> {
    const replies: Value[] = [];
    const events = { reply: (reply: Reply) => void replies.push(replyToValue(reply)), closed: () => {} };
    const client = this.sim.connect(1, events)!;
    client.send(Buffer.concat(commands.map((command) => encodeCommand(command.split(' ')))));
    await this.sim.wait('replies', WAIT_MS_MAX, () => replies.length === commands.length);
    client.abort();
    return replies;
  }
}

/** Starts a cluster whose clocks are all off by `offsetMs`. */
export async function withClocks(
  { seed = 1, offsetMs = 0, ...scenario }: Partial<Scenario> & { seed?: number; offsetMs?: number },
  body: (cluster: ClockCluster) => Promise<void>,
): Promise<void> {
  // These tests check slot time themselves, more strictly than the simulator can.
  const relaxed = { wallOffsetMsMax: 1e12, slots: 1 };
  await runSimulation(
    { seed, scenario: { ...FAULT_FREE_SCENARIO, ...relaxed, ...scenario } },
    async (sim) => {
      const cluster = new ClockCluster(sim);
      cluster.setClocks(offsetMs);
      await sim.start();
      await body(cluster);
      await cluster.converge();
      return 0;
    },
  );
}

function replyToValue(reply: Reply): Value {
  if (reply.kind === 'array') return reply.items.map(replyToValue);
  if (reply.kind === 'bulk') return reply.bytes.toString();
  if (reply.kind === 'integer') return Number(reply.value);
  if (reply.kind === 'error') return `-${reply.text}`;
  if (reply.kind === 'simple') return reply.text;
  if (reply.kind === 'null') return null;
  throw new Error(`unexpected reply ${reply.kind}`);
}
