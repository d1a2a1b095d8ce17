/**
 * The `wake-read` workload: tests for stale reads from a paused leader. It adds open-loop readers to the
 * `register` workload. They keep sending while a node is paused, so the node finds their reads in its sockets
 * when it resumes, before it learns that it was deposed.
 *
 * Each in-flight read is a separate process of the history, on one connection per node. Reads add almost
 * nothing to the cost of the linearizability search.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { checkWakeReads } from '../checkers/wake-reads.js';
import type { History } from '../history.js';
import { type LogicalProcess, PinnedClient, readRequest } from '../pinned-client.js';
import type { CheckResult } from '../report.js';
import { RegisterWorkload } from './register.js';
import type { Workload, WorkloadContext } from './workload.js';

const READ_EVERY_MS = 8;
const READS_IN_FLIGHT_MAX = 1000;
/**
 * Writers use separate connections. In a pipeline, one write that waits for the paused node would delay all
 * later replies.
 */
const WRITERS_PER_CLIENT = 4;
/**
 * A writer that is stuck on the paused node must time out well before the node resumes, or no key would be
 * overwritten during the pause.
 */
const WRITER_TIMEOUT_MS = 700;
/** Longer than any pause, because a timeout closes the connection and discards its reads. */
const READER_TIMEOUT_MS = 15_000;

export class WakeReadWorkload implements Workload {
  readonly name = 'wake-read';
  private readonly registers = new RegisterWorkload(1);

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    const readers = context.nodes.map((_, index) => this.read(context, index + 1, isOver));
    const clients = context.clients * WRITERS_PER_CLIENT;
    const writers = { ...context, clients, timeoutMs: Math.min(context.timeoutMs, WRITER_TIMEOUT_MS) };
    await Promise.all([this.registers.drive(writers, isOver), ...readers]);
  }

  keys(): readonly string[] {
    return this.registers.keys();
  }

  check(history: History): CheckResult[] {
    return [...this.registers.check(history), ...checkWakeReads(history)];
  }

  private async read(context: WorkloadContext, node: number, isOver: () => boolean): Promise<void> {
    const { recorder, nodes, onAnomaly, random } = context;
    const client = new PinnedClient(recorder, node, nodes[node - 1]!, READER_TIMEOUT_MS, onAnomaly);
    const free: LogicalProcess[] = [];
    const inFlight = new Set<Promise<void>>();
    while (!isOver()) {
      const keys = this.registers.activeKeys();
      if (inFlight.size < READS_IN_FLIGHT_MAX && keys.length > 0) {
        const worker = free.pop() ?? client.newProcess();
        const reading = client.perform(worker, readRequest(keys[random.below(keys.length)]!)).then(() => {
          free.push(worker);
          inFlight.delete(reading);
        });
        inFlight.add(reading);
      }
      await sleep(READ_EVERY_MS);
    }
    await Promise.all(inFlight);
    client.close();
  }
}
