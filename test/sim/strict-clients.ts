/**
 * Runs the `strict` workload (`jepsen-style/workloads/strict-calls.ts`) in the simulator, and checks that its history
 * is strictly serializable and in each connection's order.
 *
 * A run has few operations, so the clients send them in volleys. All clients then contend for the same keys, and
 * most volleys are in flight when a fault starts.
 */
import { findViolation } from '../../jepsen-style/checkers/serializable.js';
import type { Transaction } from '../../jepsen-style/checkers/versions.js';
import { type Call, NO_SUCH_KEY, StrictCalls } from '../../jepsen-style/workloads/strict-calls.js';
import type { PlainValue } from '../../testkit/resp-client.js';
import { plain } from './failover-workload.js';
import { pick } from './scenario.js';
import { type ClientSettings, type NextAction, SimClient } from './sim-client.js';
import type { SimCluster } from './sim-cluster.js';
import { inSequence } from './txn-workload.js';
import type { Command } from './workload.js';

export interface StrictClientSettings {
  readonly clients: number;
  readonly volleys: number;
  /** The size of the largest strings. */
  readonly largeBytes: number;
}

const FIRST_CLIENT = 601;
const FINAL_CLIENT = 699;
/** A pipeline is usually sent in one piece. */
const CLIENT: ClientSettings = { pipeline: 200, thinkUsMax: 1000 };
const FINAL_READ_BATCH = 10;
const PIPELINES_PER_VOLLEY = 2;
/** How long before a fault a volley may start. */
const LEAD_US_MAX = [2000, 10_000, 50_000];
/** A client wakes up when its pipeline completes, so this only limits how late it notices the end of the run. */
const IDLE_US = 500_000;
const READ_MS_MAX = 30_000;

export class StrictClients {
  private readonly calls: StrictCalls;
  private readonly history: Transaction[] = [];

  constructor(
    private readonly sim: SimCluster,
    private readonly settings: StrictClientSettings,
  ) {
    // Other workloads share the table, so only the main one decides whether it is flushed.
    this.calls = new StrictCalls(sim.rng(12), { suffix: '', largeBytes: settings.largeBytes, flushes: 0 });
  }

  /** Returns the clients, which are not started yet. They send as long as `shouldContinue` returns true. */
  createClients(startUs: number, shouldContinue: () => boolean): SimClient[] {
    const timesUs = this.planVolleys().flatMap((atUs) =>
      Array<number>(PIPELINES_PER_VOLLEY).fill(startUs + atUs),
    );
    return Array.from({ length: this.settings.clients }, (_, at) =>
      this.createClient(at, [...timesUs], shouldContinue),
    );
  }

  /** Adds a command of another workload to the history if it is a flush. Returns the command to send. */
  observeFlush(command: Command): Command {
    if (!command.argv[0]!.startsWith('FLUSH')) return command;
    const writes = [{ kind: 'flush' }] as const;
    const call = { commands: [command.argv], description: command.argv[0]!, writes, interpret: () => writes };
    const [recorded] = this.record(call, `flush ${this.history.length}`);
    const settle: Command['settle'] = (outcome, reply) => {
      recorded!.settle(outcome, reply);
      command.settle(outcome, reply);
    };
    return { ...command, settle };
  }

  /** Reads every key, and checks the history. The cluster must be healthy. */
  async check(): Promise<void> {
    const { sim } = this;
    const left = this.calls.finalReads();
    let unread = left.length;
    const read = (call: Call, session: string): Command[] =>
      this.record(call, session, (isAnswered) => (isAnswered ? unread-- : left.push(call)));
    const next = (session: string): NextAction => {
      if (left.length > 0) return read(left.pop()!, session)[0];
      return unread === 0 ? undefined : { againAtUs: sim.scheduler.nowUs };
    };
    const settings = { ...CLIENT, pipeline: FINAL_READ_BATCH };
    const client = new SimClient(FINAL_CLIENT, 1, sim, sim.rng(FINAL_CLIENT), settings, next);
    client.start();
    await sim.wait('the final read of the strict workload', READ_MS_MAX, () => client.ended);
    const violation = findViolation(this.history);
    if (violation !== undefined) throw new Error(`not strictly serializable: ${violation}`);
  }

  private planVolleys(): number[] {
    const { faults, bursts } = this.sim.scenario;
    const random = this.sim.rng(13);
    const timesUs = Array.from({ length: this.settings.volleys }, () => {
      const { fromUs, toUs } = pick(random, bursts);
      if (faults.length === 0 || random.below(3) === 0) return fromUs + random.below(toUs - fromUs);
      return pick(random, faults).atUs - random.below(pick(random, LEAD_US_MAX));
    });
    return timesUs.sort((a, b) => a - b);
  }

  private createClient(at: number, timesUs: number[], shouldContinue: () => boolean): SimClient {
    const { sim } = this;
    const number = FIRST_CLIENT + at;
    let inFlight = 0;
    const onSettled = (): void => {
      if (--inFlight === 0) sim.scheduler.after(0, 'pipeline completes', undefined, () => client.skipPause());
    };
    const nextCommand = inSequence((session) => {
      if (inFlight > 0 || !shouldContinue() || !(timesUs[0]! <= sim.scheduler.nowUs)) return [];
      timesUs.shift();
      const calls = this.calls.nextPipeline();
      inFlight = calls.length;
      return calls.flatMap((call) => this.record(call, session, onSettled));
    });
    const next = (session: string): NextAction => {
      const command = nextCommand(session);
      if (command !== undefined || !shouldContinue()) return command;
      const nextUs = (inFlight === 0 && timesUs[0]) || Infinity;
      return { againAtUs: Math.min(nextUs, sim.scheduler.nowUs + IDLE_US) };
    };
    const [machine, settings] = [1 + (at % sim.machines.length), { ...CLIENT, readsLocally: at === 2 }];
    const client = new SimClient(number, machine, sim, sim.rng(number), settings, next);
    return client;
  }

  /** Adds the call to the history, with an unknown outcome until its reply arrives. */
  private record(call: Call, session: string, onSettled?: (isAnswered: boolean) => void): Command[] {
    const { history, sim } = this;
    const start = sim.history.next();
    const labelOf = (end: number | '?'): string => `[${start}..${end}] ${session}: ${call.description}`;
    const at =
      history.push({ label: labelOf('?'), session, start, end: Infinity, accesses: call.writes }) - 1;
    const settle: Command['settle'] = (outcome, reply) => {
      sim.counted(`strict calls ${outcome}`);
      if (outcome !== 'unknown') {
        const accesses = outcome === 'done' ? call.interpret(plain(reply!) as PlainValue) : undefined;
        const end = sim.history.next();
        const result = { accesses: accesses ?? call.writes, isRejected: accesses === undefined };
        history[at] = { label: labelOf(end), session, start, end, ...result };
      }
      onSettled?.(outcome === 'done');
    };
    return call.commands.map((argv, index) =>
      index < call.commands.length - 1
        ? { argv, settle: () => {} }
        : { argv, allowedError: NO_SUCH_KEY, settle },
    );
  }
}
