/**
 * Measures the CPU time of commands in Talus' command layer, which runs in this process, and in
 * `redis-server`. Neither side writes to disk or replicates. CPU time is less sensitive than wall-clock time
 * to other activity on the machine. All results are in microseconds.
 */
import { readFileSync } from 'node:fs';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isRead, resolveCommand } from '../../src/commands/core/command-table.js';
import {
  encodeIncrementally,
  encodeReply,
  estimateReplyBytes,
  INCREMENT_BYTES,
} from '../../src/resp/encoder.js';
import { RequestParser } from '../../src/resp/parser.js';
import type { Reply } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { ReadView } from '../../src/slot/state/view.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { run } from '../../testkit/child.js';
import { encodeCommand } from '../../testkit/resp-client.js';
import type { PipelinedClient } from '../load/pipelined-client.js';
import type { StandaloneRedis } from '../servers/standalone-redis.js';
import type { Command } from './suite.js';

export interface CpuMeter {
  /** Runs commands without measuring them. */
  execute(commands: Iterable<Command>): Promise<void>;
  /** Measures commands from the bytes of the request to the bytes of the reply. */
  measureRequests(commands: readonly Command[]): Promise<number>;
  /** Measures only the execution of a series of calls to one write command. */
  measureExecution(commands: readonly Command[]): Promise<number>;
}

type Argv = readonly Buffer[];

/** Roughly the number of commands that busy, pipelining clients put into one log entry. */
const COMMANDS_PER_ENTRY = 100;
const REDIS_PIPELINE = 1000;

const encode = (command: Command): Buffer => Buffer.from(encodeCommand(command.map(String)));

function cpuTimeUs(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

class ReadContext {
  readonly nowMs = 1;

  get random(): Random {
    return seededRandom(1);
  }
}

export class TalusMeter implements CpuMeter {
  private index = 0;
  private readonly state = new SlotState(new MemoryEngine(), () => 1, 1, undefined);
  /** Unlimited, because there are no peers to notify before a long read. */
  private readonly progress = new LoadProgress(Number.POSITIVE_INFINITY);
  private readonly parser = new RequestParser();
  private readonly writer = new ReplyWriter();

  async execute(commands: Iterable<Command>): Promise<void> {
    for (const command of commands) this.serve(encode(command));
  }

  async measureRequests(commands: readonly Command[]): Promise<number> {
    const requests = Buffer.concat(commands.map(encode));
    return cpuTimeUs(() => this.serve(requests));
  }

  async measureExecution(commands: readonly Command[]): Promise<number> {
    let totalUs = 0;
    for (let at = 0; at < commands.length; at += COMMANDS_PER_ENTRY) {
      const batch = commands.slice(at, at + COMMANDS_PER_ENTRY);
      const entry = this.createEntry(batch.map((command) => command.map((arg) => Buffer.from(`${arg}`))));
      let replies: readonly Reply[] = [];
      totalUs += cpuTimeUs(() => {
        replies = this.apply(entry);
      });
      for (const reply of replies) if (reply.kind === 'error') throw new Error(reply.text);
    }
    return totalUs;
  }

  private serve(requests: Buffer): void {
    const writes: Argv[] = [];
    const flush = (): void => {
      for (const reply of this.apply(this.createEntry(writes.splice(0)))) this.encodeReply(reply);
    };
    this.parser.feed(requests);
    for (let argv = this.parser.next(); argv !== undefined; argv = this.parser.next()) {
      const request = resolveCommand(argv);
      if (request.kind === 'request' && isRead(request.spec)) {
        const view = new ReadView(this.state, 1, this.progress, 1);
        this.encodeReply(stateMachine.read(view, argv, new ReadContext()));
      } else if (writes.push(argv) === COMMANDS_PER_ENTRY) flush();
    }
    if (writes.length > 0) flush();
  }

  private createEntry(commands: readonly Argv[]): Buffer {
    const bodies = [{ kind: 'pipelined' as const, commands }];
    return encodeEntry({ featureLevel: FEATURE_LEVEL, timeMs: 1, seedHigh: 1, seedLow: this.index, bodies });
  }

  private apply(entry: Buffer): readonly Reply[] {
    const execution = new EntryExecution<Reply>(this.state, stateMachine, decodeEntry(entry), ++this.index);
    for (let needs = execution.resume(); needs !== undefined; needs = execution.resume())
      if (needs.length > 0) execution.progress.announcedEntries = Number.POSITIVE_INFINITY;
    return execution.replies[0]!;
  }

  private encodeReply(reply: Reply): void {
    if (estimateReplyBytes(reply) < INCREMENT_BYTES) encodeReply(reply, 2, this.writer);
    else for (const _ of encodeIncrementally(reply, 2, this.writer)) this.writer.take();
    this.writer.take();
  }
}

export class RedisMeter implements CpuMeter {
  static async connect(redis: StandaloneRedis): Promise<RedisMeter> {
    const meter = new RedisMeter(redis, await redis.client());
    await meter.execute([['config', 'set', 'appendonly', 'no']]);
    return meter;
  }

  private constructor(
    private readonly redis: StandaloneRedis,
    private readonly client: PipelinedClient,
  ) {}

  async execute(commands: Iterable<Command>): Promise<void> {
    const sent: Promise<number>[] = [];
    for (const command of commands)
      if (sent.push(this.client.send(encode(command))) === REDIS_PIPELINE) await Promise.all(sent.splice(0));
    await Promise.all(sent);
  }

  async measureRequests(commands: readonly Command[]): Promise<number> {
    const mainThreadUs = (): number =>
      Number(readFileSync(`/proc/${this.redis.pid}/schedstat`, 'utf8').split(' ')[0]) / 1000;
    const before = mainThreadUs();
    await this.execute(commands);
    return mainThreadUs() - before;
  }

  async measureExecution(commands: readonly Command[]): Promise<number> {
    await this.execute([['config', 'resetstat'], ...commands]);
    const name = commands[0]![0];
    const { stdout } = await run('redis-cli', ['-p', `${this.redis.port}`, 'info', 'commandstats']);
    const [, usec] = new RegExp(`cmdstat_${name}:.*usec=(\\d+)`).exec(stdout) ?? [];
    if (usec === undefined) throw new Error(`redis-server has no statistics for ${name}`);
    return Number(usec);
  }
}
