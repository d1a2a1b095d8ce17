/**
 * The `strict` workload in the harness: each client sends the pipelines of `strict-calls.ts` on one connection.
 *
 * Every call is a process of its own in the history, whose key names the connection.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Outcome, plainValue, RespClient } from '../../testkit/resp-client.js';
import { findViolation } from '../checkers/serializable.js';
import { TRANSACTIONS_MIN } from '../checkers/validity.js';
import type { Access, Transaction } from '../checkers/versions.js';
import type { History, Operation } from '../history.js';
import { type CheckResult, fail, invalid, pass } from '../report.js';
import { type Call, NO_SUCH_KEY, StrictCalls } from './strict-calls.js';
import type { Workload, WorkloadContext } from './workload.js';

/** Large enough for a string to be paged. */
const LARGE_BYTES = 70_000;
/** A flush hides lost writes, so all of them happen early in the run. */
const FLUSHES = 5;
const FINAL_READ_BATCH = 100;
const READ_MS_MAX = 60_000;
/** Pause after an error, because a degraded node rejects requests very quickly. */
const PAUSE_MS = 50;
/** Every call is valid, so these errors are never right. */
const IMPOSSIBLE_ERROR = /^(ERR|WRONGTYPE|CROSSSLOT|protocol:)/;

/** What is recorded when a call starts. */
type Invocation = Pick<Call, 'description' | 'writes'>;

export class StrictWorkload implements Workload {
  readonly name = 'strict';
  readonly operationsMin = TRANSACTIONS_MIN;
  private calls: StrictCalls | undefined;

  async drive(context: WorkloadContext, isOver: () => boolean): Promise<void> {
    // A server that the harness did not start may hold other data.
    const flushes = context.cluster === undefined ? 0 : FLUSHES;
    const settings = { suffix: `:${context.prefix}`, largeBytes: LARGE_BYTES, flushes };
    this.calls ??= new StrictCalls(context.random, settings);
    const drivers = Array.from({ length: context.clients }, async (_, index) => {
      const client = new PipelineClient(context, 1 + (index % context.nodes.length));
      while (!isOver()) await client.send(this.calls!.nextPipeline());
      client.close();
    });
    await Promise.all(drivers);
  }

  /** The keys have several types, so `conclude` reads them. */
  keys(): readonly string[] {
    return [];
  }

  async conclude(context: WorkloadContext): Promise<CheckResult[]> {
    const left = this.calls!.finalReads();
    const count = left.length;
    const client = new PipelineClient(context, 1);
    let deadlineMs = performance.now() + READ_MS_MAX;
    while (left.length > 0 && performance.now() < deadlineMs) {
      const batch = left.splice(-FINAL_READ_BATCH);
      const unanswered = await client.send(batch);
      left.push(...unanswered);
      if (unanswered.length < batch.length) deadlineMs = performance.now() + READ_MS_MAX;
    }
    client.close();
    if (left.length > 0) return [fail('read-back', `timed out with ${left.length} keys unread`)];
    return [pass('keys read', `${count}`)];
  }

  check({ operations }: History): CheckResult[] {
    const summary = `${operations.length} operations`;
    const violation = findViolation(operations.map(transactionOf));
    if (violation !== undefined) return [fail('one order', summary, violation)];
    return [operations.length > 0 ? pass('one order', summary) : invalid('one order', summary)];
  }
}

class PipelineClient {
  private connection: RespClient | undefined;
  private session = '';

  constructor(
    private readonly context: WorkloadContext,
    private readonly node: number,
  ) {}

  /** Sends the calls in one write. Resolves with those that were rejected or got no reply. */
  async send(calls: readonly Call[]): Promise<readonly Call[]> {
    const { pacer } = this.context;
    if (pacer) for (const _ of calls) await pacer.waitForTurn();
    if (!this.connection?.isOpen) await this.connect();
    const answered = this.connection ? await Promise.all(calls.map((call) => this.perform(call))) : [];
    const unanswered = calls.filter((_, at) => !answered[at]);
    if (unanswered.length > 0) await sleep(PAUSE_MS);
    return unanswered;
  }

  close(): void {
    this.connection?.close();
  }

  private async connect(): Promise<void> {
    const { nodes, timeoutMs, recorder } = this.context;
    this.session = `connection ${recorder.newProcess()}`;
    this.connection = await RespClient.connect(nodes[this.node - 1]!, timeoutMs).catch(() => undefined);
  }

  /** Resolves with true if the call got a result. */
  private async perform(call: Call): Promise<boolean> {
    const { node, session, context } = this;
    const { recorder } = context;
    const invoked = { process: recorder.newProcess(), node, f: 'call', key: session };
    const invocation: Invocation = { description: call.description, writes: call.writes };
    recorder.invoke(invoked.process, node, invoked.f, session, JSON.stringify(invocation));
    const outcome: Outcome = await call.commands.map((args) => this.connection!.call(...args)).at(-1)!;
    const report = (text: string) => context.onAnomaly(`node ${node}: ${call.description}: ${text}`);
    if (outcome.kind !== 'ok' && outcome.error !== NO_SUCH_KEY) {
      if (IMPOSSIBLE_ERROR.test(outcome.error)) report(outcome.error);
      recorder.complete(outcome.kind === 'fail' ? 'fail' : 'info', invoked, null, outcome.error);
      return false;
    }
    try {
      const accesses = call.interpret(outcome.kind === 'ok' ? plainValue(outcome.reply) : NO_SUCH_KEY);
      if (accesses === undefined) recorder.complete('fail', invoked, null, 'WATCH aborted the transaction');
      else recorder.complete('ok', invoked, JSON.stringify(accesses));
    } catch (error) {
      report((error as Error).message);
      recorder.complete('info', invoked, null, 'impossible reply');
    }
    return true;
  }
}

function transactionOf({ node, key, input, output, outcome, start, end }: Operation): Transaction {
  const { description, writes } = JSON.parse(String(input)) as Invocation;
  return {
    label: `[${start}..${outcome === 'unknown' ? '?' : end}] ${key} to node ${node}: ${description}`,
    session: key,
    start,
    end,
    accesses: outcome === 'ok' ? (JSON.parse(String(output)) as Access[]) : writes,
    isRejected: outcome === 'fail',
  };
}
