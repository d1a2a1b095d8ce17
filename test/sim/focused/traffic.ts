/**
 * Open-loop clients for focused scenarios. Each operation uses an idle connection, so operations that wait
 * for a lock or a leader do not delay the others.
 */
import type { Random } from '../../../src/runtime/random.js';
import { pick } from '../scenario.js';
import type { ScheduledEvent } from '../scheduler.js';
import { type NextAction, SimClient } from '../sim-client.js';
import type { SimCluster } from '../sim-cluster.js';
import type { SimMachine } from '../sim-machine.js';
import { inSequence } from '../txn-workload.js';
import type { Command } from '../workload.js';

/** Creates the commands of one operation when it starts. They are pipelined on one connection. */
export type Operation = () => readonly Command[];

interface Connection {
  readonly client: SimClient;
  readonly machine: SimMachine;
  readonly readsLocally: boolean;
  /** The operation to start next. */
  next: Operation | undefined;
  /** Number of the current operation's commands whose outcome is not known yet. */
  unsettled: number;
}

/** While this many operations are pending, `start` skips new ones. */
const PENDING_MAX = 32;
const GAP_US_MAX = 1000;
const IDLE_US = 3_600_000_000;

export class Traffic {
  private readonly connections: Connection[] = [];
  private arrival: ScheduledEvent | undefined;

  constructor(
    private readonly sim: SimCluster,
    private readonly random: Random,
  ) {}

  get isIdle(): boolean {
    return this.connections.every(isIdle);
  }

  /**
   * Starts one operation. `readsLocally` lets the machine's own replica serve the reads. Returns a function
   * that pipelines a further operation on the same connection.
   */
  send(
    operation: Operation,
    machine = this.randomMachine(),
    readsLocally = false,
  ): (next: Operation) => void {
    const connection =
      this.connections.find(
        (other) => other.machine === machine && other.readsLocally === readsLocally && isIdle(other),
      ) ?? this.connect(machine, readsLocally);
    const pipeline = (next: Operation): void => {
      connection.next = next;
      connection.client.skipPause();
    };
    pipeline(operation);
    return pipeline;
  }

  /** Starts randomly chosen operations at random times, until `stop` or the next `start`. */
  start(operations: readonly Operation[], gapUsMax = GAP_US_MAX): void {
    this.stop();
    this.arrival = this.sim.scheduler.after(this.random.below(gapUsMax), 'operation', undefined, () => {
      const pending = this.connections.filter((connection) => !isIdle(connection)).length;
      if (pending < PENDING_MAX) this.send(pick(this.random, operations));
      this.start(operations, gapUsMax);
    });
  }

  stop(): void {
    this.arrival?.cancel();
  }

  /** Starts operations for the given time. Does not wait for their replies. */
  async runFor(ms: number, operations: readonly Operation[], gapUsMax = GAP_US_MAX): Promise<void> {
    const { scheduler } = this.sim;
    this.start(operations, gapUsMax);
    await scheduler.runUntil(scheduler.nowUs + ms * 1000);
    this.stop();
  }

  private randomMachine(): SimMachine {
    const { machines } = this.sim;
    const running = machines.filter(({ isUp }) => isUp);
    return pick(this.random, running.length > 0 ? running : machines);
  }

  private connect(machine: SimMachine, readsLocally: boolean): Connection {
    const { sim } = this;
    const nextCommand = inSequence(() => takeCommands(connection));
    const next = (session: string): NextAction =>
      nextCommand(session) ?? { againAtUs: sim.scheduler.nowUs + IDLE_US };
    const number = ++sim.clientNumber;
    const settings = { pipeline: 1000, thinkUsMax: 50, readsLocally };
    const client = new SimClient(number, machine.number, sim, sim.rng(1000 + number), settings, next);
    const connection: Connection = { client, machine, readsLocally, next: undefined, unsettled: 0 };
    this.connections.push(connection);
    return connection;
  }
}

function isIdle({ next, unsettled }: Connection): boolean {
  return next === undefined && unsettled === 0;
}

function takeCommands(connection: Connection): readonly Command[] {
  const commands = connection.next?.() ?? [];
  connection.next = undefined;
  connection.unsettled += commands.length;
  return commands.map((command) => ({
    ...command,
    settle: (outcome, reply) => {
      connection.unsettled--;
      command.settle(outcome, reply);
    },
  }));
}
