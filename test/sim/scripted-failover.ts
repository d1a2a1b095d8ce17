/** Test fixture: a simulated cluster whose leaders a test places and fails by hand. Clients use machine 1 by default. */
import type { Port } from '../../src/node/config/port.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { SlotSettings } from '../../src/slot/slot-deps.js';
import { areOperationsDone } from './admin-operations.js';
import { withSimCluster } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { plain } from './failover-workload.js';
import type { Scenario } from './scenario.js';
import type { SimCluster } from './sim-cluster.js';
import { encodeCommand } from './workload.js';

const WAIT_MS_MAX = 20_000;

export function withScriptedFailover(
  {
    slot,
    raft: timing,
    ...scenario
  }: Partial<Scenario> & {
    readonly featureLevel?: number;
    readonly slot?: Partial<SlotSettings>;
    readonly raft?: Partial<SlotSettings['raft']>;
  },
  body: (cluster: ScriptedFailover) => Promise<void>,
): Promise<void> {
  const base = FAULT_FREE_SCENARIO.node;
  const raft = {
    ...base.slot.raft,
    memoryBytesMax: 1 << 20,
    reads: 'lease',
    heartbeatMs: 20,
    ...timing,
  } as const;
  const node = {
    ...base,
    binlog: { ...base.binlog, segmentBytes: 256 * 1024 },
    slot: { ...base.slot, raft, ...slot },
  };
  return withSimCluster({ slots: 1, node, ...scenario }, (sim) => body(new ScriptedFailover(sim)));
}

export function asyncTable(slots: number): Scenario['asyncTable'] {
  return { slots, replicas: 3, keys: 0, flushes: false, clients: [] };
}

export interface ScriptedClient {
  readonly pushes: readonly unknown[];
  /** Sends a pipeline. The arguments of a command are separated by spaces. */
  send(...commands: string[]): void;
  /** Resolves to the replies to all commands that were sent since the last call. */
  replies(): Promise<unknown[]>;
  run(...commands: string[]): Promise<unknown[]>;
}

export class ScriptedFailover {
  constructor(readonly sim: SimCluster) {}

  connect(machine = 1, port: Port = 'plain'): ScriptedClient {
    const received: unknown[] = [];
    const pushes: unknown[] = [];
    let expected = 0;
    const connection = this.sim.connect(
      machine,
      {
        reply: (reply) => void (reply.kind === 'push' ? pushes : received).push(plain(reply)),
        closed: () => {},
      },
      port,
    )!;
    const send = (...commands: string[]): void => {
      expected += commands.length;
      connection.send(Buffer.concat(commands.map((command) => encodeCommand(command.split(' ')))));
    };
    const replies = async (): Promise<unknown[]> => {
      await this.sim.wait('the replies', WAIT_MS_MAX, () => received.length === expected);
      expected = 0;
      return received.splice(0);
    };
    const run = (...commands: string[]): Promise<unknown[]> => {
      send(...commands);
      return replies();
    };
    return { pushes, send, replies, run };
  }

  nodeId(machine: number): number {
    return this.sim.machines[machine - 1]!.nodeId;
  }

  get leaders(): readonly NodeSlot[] {
    return this.sim.groupIds().flatMap((id) => this.sim.replicasOf(id).filter((slot) => slot.isLeader));
  }

  /** Makes the machine the leader of every slot of which it has a replica. */
  async lead(machine: number): Promise<void> {
    await this.settle();
    for (const slot of this.leaders) slot.transferLeadershipTo(this.nodeId(machine));
    await this.pass(100);
    await this.settle();
  }

  /** Makes the machines the leaders of the first slots, in order. */
  async placeLeaders(machines: readonly number[]): Promise<void> {
    await this.settle();
    const { leaders } = this;
    for (const [at, machine] of machines.entries()) leaders[at]!.transferLeadershipTo(this.nodeId(machine));
    await this.pass(100);
    await this.settle();
  }

  /** Holds back everything that one machine sends to the others. */
  clog(from: number, ...others: number[]): void {
    for (const to of others) this.sim.network.clog(this.nodeId(from), this.nodeId(to));
  }

  /** Kills a machine, which loses its undelivered messages, and starts it again after an election. */
  async crash(number: number): Promise<void> {
    const { sim } = this;
    const machine = sim.machines[number - 1]!;
    sim.stopMachine(machine, 'kill');
    await this.pass(700);
    for (const { nodeId } of sim.machines) sim.network.heal(machine.nodeId, nodeId);
    machine.boot();
    await this.settle();
  }

  async setSlots(table: string, slots: number): Promise<void> {
    const { sim } = this;
    sim.placement.pm!.manager.operations.setSlots(table, slots).catch((reason) => sim.scheduler.fail(reason));
    const hasSlots = () => sim.placement.topology!.tables.find(({ name }) => name === table)!.slots === slots;
    await sim.wait(`${slots} slots`, WAIT_MS_MAX, hasSlots);
    await this.settle();
  }

  async settle(): Promise<void> {
    const { sim } = this;
    await sim.wait('convergence', WAIT_MS_MAX, () => areOperationsDone(sim.placement) && sim.hasConverged());
  }

  async pass(ms: number): Promise<void> {
    await this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + ms * 1000);
  }
}
