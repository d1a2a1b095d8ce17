/**
 * The two that `commands` compares: a node's own road from a request's bytes to its reply's, in this process, and a `redis-server`.
 *
 * Both tell the processor's time and not the clock's, so that others who use the machine disturb less. Sockets, disks and other nodes have no
 * part in it: Redis reads many requests at once and writes no log, the node applies entries to a state that is all in memory.
 */
import { readFileSync } from 'node:fs';
import { FEATURE_LEVEL } from '../src/cluster/features.js';
import { isRead, resolveCommand } from '../src/commands/core/command-table.js';
import {
  encodeIncrementally,
  encodeReply,
  estimateReplyBytes,
  INCREMENT_BYTES,
} from '../src/resp/encoder.js';
import { RequestParser } from '../src/resp/parser.js';
import type { Reply } from '../src/resp/reply.js';
import { ReplyWriter } from '../src/resp/writer.js';
import { type Random, seededRandom } from '../src/runtime/random.js';
import { stateMachine } from '../src/scripting/state-machine.js';
import { EntryExecution } from '../src/slot/apply/entry-execution.js';
import { encodeEntry } from '../src/slot/model/log-entry.js';
import { LoadProgress } from '../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../src/slot/state/slot-state.js';
import { ReadView } from '../src/slot/state/view.js';
import { MemoryEngine } from '../src/storage/engine/memory-engine.js';
import type { PeerRedis } from './peer-redis.js';
import { command, type PipelinedClient } from './pipeline.js';

export type Words = readonly string[];

/** Who runs commands and tells how many microseconds they took. */
export interface Side {
  do(commands: Iterable<Words>): Promise<void>;
  measure(commands: readonly Words[]): Promise<number>;
}

/** Of any number of words: those of a call of `command` go through the stack. */
function requestOf(words: Words): Buffer {
  const parts = words.map((word) => `$${word.length}\r\n${word}\r\n`);
  return Buffer.from(`*${words.length}\r\n${parts.join('')}`, 'latin1');
}

/** About what the pipelines of busy clients come to in one entry. */
const ENTRY_COMMANDS = 100;

export class NodeSide implements Side {
  private index = 0;
  private readonly state = new SlotState(new MemoryEngine(), () => 1, 1, undefined);
  /** There are no peers that would have to know of a long read first. */
  private readonly ranges = new LoadProgress(Number.POSITIVE_INFINITY);
  private readonly parser = new RequestParser();
  /** One for all connections, as in a node. */
  private readonly writer = new ReplyWriter();

  async do(commands: Iterable<Words>): Promise<void> {
    for (const words of commands) this.reply(requestOf(words));
  }

  async measure(commands: readonly Words[]): Promise<number> {
    const requests = Buffer.concat(commands.map((words) => requestOf(words)));
    const before = process.cpuUsage();
    this.reply(requests);
    const { user, system } = process.cpuUsage(before);
    return user + system;
  }

  private reply(requests: Buffer): void {
    this.parser.feed(requests);
    let writes: (readonly Buffer[])[] = [];
    for (let argv = this.parser.next(); argv !== undefined; argv = this.parser.next()) {
      const request = resolveCommand(argv);
      if (request.kind === 'request' && isRead(request.spec)) this.read(argv);
      else if (writes.push(argv) === ENTRY_COMMANDS) {
        this.write(writes);
        writes = [];
      }
    }
    if (writes.length > 0) this.write(writes);
  }

  private write(commands: readonly (readonly Buffer[])[]): void {
    const bodies = [{ kind: 'pipelined' as const, commands }];
    const entry = { featureLevel: FEATURE_LEVEL, timeMs: 1, seedHigh: 1, seedLow: this.index, bodies };
    const run = new EntryExecution<Reply>(this.state, stateMachine, encodeEntry(entry), ++this.index);
    for (let needs = run.resume(); needs !== undefined; needs = run.resume())
      if (needs.length > 0) run.progress.announcedEntries = Number.POSITIVE_INFINITY;
    for (const reply of run.replies[0]!) this.encode(reply);
  }

  private read(argv: readonly Buffer[]): void {
    const view = new ReadView(this.state, 1, this.ranges, 1);
    this.encode(stateMachine.read(view, argv, new ReadTime()));
  }

  private encode(reply: Reply): void {
    if (estimateReplyBytes(reply) < INCREMENT_BYTES) encodeReply(reply, 2, this.writer);
    else for (const _ of encodeIncrementally(reply, 2, this.writer)) this.writer.take();
    this.writer.take();
  }
}

class ReadTime {
  readonly nowMs = 1;

  get random(): Random {
    return seededRandom(1);
  }
}

const PIPELINED = 1000;

export class RedisSide implements Side {
  static async of(redis: PeerRedis): Promise<RedisSide> {
    const client = await redis.client();
    await client.send(command('config', 'set', 'appendonly', 'no'));
    return new RedisSide(redis, client);
  }

  private constructor(
    private readonly redis: PeerRedis,
    private readonly client: PipelinedClient,
  ) {}

  async do(commands: Iterable<Words>): Promise<void> {
    let sent: Promise<number>[] = [];
    for (const words of commands) {
      sent.push(this.client.send(requestOf(words)));
      if (sent.length < PIPELINED) continue;
      await Promise.all(sent);
      sent = [];
    }
    await Promise.all(sent);
  }

  async measure(commands: readonly Words[]): Promise<number> {
    const before = this.workedUs();
    await this.do(commands);
    return this.workedUs() - before;
  }

  async stop(): Promise<void> {
    this.client.close();
    await this.redis.stop();
  }

  /** Of its main thread, which runs all commands. */
  private workedUs(): number {
    return Number(readFileSync(`/proc/${this.redis.pid}/schedstat`, 'utf8').split(' ')[0]) / 1000;
  }
}
