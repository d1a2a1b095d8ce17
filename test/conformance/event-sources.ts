/**
 * The keyspace events of single commands: from a real Redis, and from the apply loop of one slot. Events are
 * written as `event key`.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { decodeEntry, encodeEntry } from '../../src/slot/model/log-entry.js';
import type { KeyEvent } from '../../src/slot/model/txn.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import type { RealRedis } from '../../testkit/redis-server.js';
import { type Argv, splitArgs } from '../commands/harness.js';

/** Every class of events that Talus has. */
export const ALL_CLASSES = 'g$lshzxtdn';

const PAYLOAD = encodeDumpPayload(writeValue({ kind: 'string', bytes: Buffer.from('1') }));
const UNTIL = 'until';

function argvOf(line: string): Argv {
  return splitArgs(line).map((word) => (word.toString() === 'PAYLOAD' ? PAYLOAD : word));
}

export class SlotEvents {
  readonly state = new SlotState(new MemoryEngine(), () => 2, 1, undefined);
  nowMs = Date.now();
  expiredFields = 0;
  private index = 0;

  /** `keyspaceEventsEnabled` is false on a replica that publishes no events. */
  constructor(private readonly keyspaceEventsEnabled = true) {}

  /** Applies one entry with these commands, and returns all its events. */
  apply(...lines: readonly string[]): readonly KeyEvent[] {
    const bodies = lines.map((line) => ({ kind: 'pipelined', commands: [argvOf(line)] }) as const);
    const data = encodeEntry({
      featureLevel: FEATURE_LEVEL,
      timeMs: this.nowMs,
      seedHigh: 1,
      seedLow: 2,
      bodies,
    });
    const run = new EntryExecution(
      this.state,
      stateMachine,
      decodeEntry(data),
      ++this.index,
      undefined,
      undefined,
      this.keyspaceEventsEnabled,
    );
    assert.equal(run.resume(), undefined);
    this.expiredFields += run.expiredFields;
    return run.notices.filter((notice) => 'event' in notice);
  }

  /**
   * Runs the command and returns its events of these classes. Without a command, applies an entry that only
   * advances the time.
   */
  of(line: string | undefined, classes = ALL_CLASSES): string {
    const events = line === undefined ? this.apply() : this.apply(line);
    const wanted = events.filter(({ eventClass }) => classes.includes(eventClass));
    return formatEvents(wanted.map(({ event, key }) => `${event} ${key}`));
  }
}

export class RedisEvents {
  private readonly received: string[] = [];

  private constructor(
    private readonly redis: RealRedis,
    private readonly subscriber: Socket,
  ) {
    const decoder = new ReplyDecoder();
    subscriber.on('data', (chunk: Buffer) => {
      decoder.feed(chunk);
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) this.handleMessage(reply);
    });
  }

  /** Empties the server, and subscribes to the events of these classes. */
  static async start(redis: RealRedis, classes = ALL_CLASSES): Promise<RedisEvents> {
    await redis.sendAll([splitArgs('flushall'), splitArgs(`config set notify-keyspace-events E${classes}`)]);
    const subscriber = connect(redis.port, '127.0.0.1');
    const events = new RedisEvents(redis, subscriber);
    subscriber.write('PSUBSCRIBE *\r\n');
    await once(subscriber, 'data');
    return events;
  }

  async of(line: string): Promise<string> {
    await this.redis.sendAll([argvOf(line), splitArgs(`publish ${UNTIL} x`)]);
    while (!this.received.includes(`${UNTIL} x`)) await once(this.subscriber, 'data');
    return formatEvents(this.received.splice(0).filter((event) => !event.startsWith(UNTIL)));
  }

  /** Waits for events that no command causes. */
  async next(count: number): Promise<string> {
    while (this.received.length < count) await once(this.subscriber, 'data');
    return formatEvents(this.received.splice(0, count));
  }

  close(): void {
    this.subscriber.destroy();
  }

  private handleMessage(reply: Reply): void {
    const texts =
      reply.kind === 'array'
        ? reply.items.map((item) => (item.kind === 'bulk' ? item.bytes.toString() : ''))
        : [];
    const [word, , channel, payload] = texts;
    if (word === 'pmessage') this.received.push(`${channel!.replace('__keyevent@0__:', '')} ${payload}`);
  }
}

function formatEvents(events: readonly string[]): string {
  return events.length === 0 ? 'none' : events.join(', ');
}

/**
 * Runs the commands on Redis and Talus, starting with no keys, and describes each command whose events of
 * these classes differ.
 */
export async function differingEvents(
  redis: RealRedis,
  lines: readonly string[],
  classes = ALL_CLASSES,
): Promise<readonly string[]> {
  const [theirs, ours] = [await RedisEvents.start(redis, classes), new SlotEvents()];
  const differing: string[] = [];
  for (const line of lines) {
    const [expected, actual] = [await theirs.of(line), ours.of(line, classes)];
    if (actual !== expected) differing.push(`${line}: Redis sends ${expected}; Talus sends ${actual}`);
  }
  theirs.close();
  return differing;
}
