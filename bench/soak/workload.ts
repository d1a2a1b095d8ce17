/**
 * The soak test's workload. It writes, reads, trims, deletes and expires strings, hashes, lists, sets and
 * sorted sets, and periodically builds and removes a large key.
 *
 * The key space is larger than the buffer pool but fills within minutes, so nothing should grow after that.
 * Commands are chosen by a seeded random generator.
 */
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { type Argument, command, type PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';

const STRINGS = 300_000;
const STRING_BYTES_MAX = 600;
const HASHES = 5000;
const FIELDS = 200;
const LISTS = 2000;
const LIST_LENGTH = 300;
const SETS = 2000;
const SET_MEMBERS = 1000;
const SORTED_SETS = 2000;
const SORTED_MEMBERS = 500;
const EXPIRES_SECONDS_MIN = 5;
const EXPIRES_SECONDS_MAX = 180;

/** The large key is built with small commands, and then deleted, overwritten or expired, in rotation. */
const LARGE_MEMBERS = 100_000;
const LARGE_MEMBERS_PER_COMMAND = 200;
const LARGE_EVERY_MS = 20_000;

/**
 * Values are random so that they do not compress. With compressible values, the engine's size is dominated by
 * data that awaits compaction, which fluctuates.
 */
const FILLER_CHARACTERS = 1 << 20;
const FILLER = randomText(FILLER_CHARACTERS);

type Draw = (rng: Rng) => readonly Argument[];

class Rng {
  constructor(private readonly random: Random) {}

  below(limit: number): number {
    return this.random.u32() % limit;
  }

  text(bytesMax: number): string {
    const from = this.below(FILLER_CHARACTERS - bytesMax);
    return FILLER.slice(from, from + 1 + this.below(bytesMax));
  }

  seconds(): number {
    return EXPIRES_SECONDS_MIN + this.below(EXPIRES_SECONDS_MAX - EXPIRES_SECONDS_MIN);
  }

  some<T>(count: number, one: () => readonly T[]): T[] {
    return Array.from({ length: count }, one).flat();
  }
}

function randomText(characters: number): string {
  const random = seededRandom(0);
  const bytes = Buffer.from(Array.from({ length: (characters / 4) * 3 }, () => random.below(256)));
  return bytes.toString('base64');
}

const string = (rng: Rng): string => `s:${rng.below(STRINGS)}`;
const hash = (rng: Rng): string => `h:${rng.below(HASHES)}`;
const list = (rng: Rng): string => `l:${rng.below(LISTS)}`;
const set = (rng: Rng): string => `e:${rng.below(SETS)}`;
const sorted = (rng: Rng): string => `z:${rng.below(SORTED_SETS)}`;
const field = (rng: Rng): string => `field:${rng.below(FIELDS)}`;
const element = (rng: Rng): string => `member:${rng.below(SET_MEMBERS)}`;
const ranked = (rng: Rng): string => `member:${rng.below(SORTED_MEMBERS)}`;

/** Each command has a weight. The weights add up to 100. */
const DRAWS: readonly (readonly [share: number, draw: Draw])[] = [
  [16, (rng) => ['SET', string(rng), rng.text(STRING_BYTES_MAX)]],
  [12, (rng) => ['SET', string(rng), rng.text(STRING_BYTES_MAX), 'EX', rng.seconds()]],
  [14, (rng) => ['GET', string(rng)]],
  [4, (rng) => ['DEL', string(rng)]],
  [2, (rng) => ['EXPIRE', string(rng), rng.seconds()]],
  [8, (rng) => ['HSET', hash(rng), ...rng.some(4, () => [field(rng), rng.text(60)])]],
  [3, (rng) => ['HDEL', hash(rng), field(rng), field(rng)]],
  [4, (rng) => ['HMGET', hash(rng), field(rng), field(rng)]],
  [6, (rng) => ['RPUSH', list(rng), ...rng.some(4, () => [rng.text(100)])]],
  [5, (rng) => ['LTRIM', list(rng), -LIST_LENGTH, -1]],
  [3, (rng) => ['LRANGE', list(rng), 100, 109]],
  [6, (rng) => ['SADD', set(rng), ...rng.some(8, () => [element(rng)])]],
  [3, (rng) => ['SREM', set(rng), ...rng.some(8, () => [element(rng)])]],
  [2, (rng) => ['SRANDMEMBER', set(rng), 3]],
  [6, (rng) => ['ZADD', sorted(rng), ...rng.some(4, () => [rng.below(1_000_000), ranked(rng)])]],
  [2, (rng) => ['ZREM', sorted(rng), ranked(rng), ranked(rng)]],
  [2, (rng) => ['ZRANGE', sorted(rng), 100, 109]],
  [1, (rng) => ['DEL', rng.below(2) === 0 ? hash(rng) : sorted(rng)]],
  [1, (rng) => ['EXPIRE', rng.below(2) === 0 ? list(rng) : set(rng), rng.seconds()]],
];
const SHARES = DRAWS.reduce((sum, [share]) => sum + share, 0);

function draw(rng: Rng): readonly Argument[] {
  let left = rng.below(SHARES);
  for (const [share, one] of DRAWS) {
    if (left < share) return one(rng);
    left -= share;
  }
  throw new Error('the command weights are inconsistent');
}

export class SoakLoad {
  done = 0;
  /** The number of lost connections, which should be zero. */
  lost = 0;
  private isStopped = false;
  private readonly running: Promise<unknown>;

  constructor(
    private readonly clients: readonly PipelinedClient[],
    depth: number,
    seed: number,
  ) {
    const drives = clients.flatMap((client, at) =>
      Array.from({ length: depth }, (_, loop) => this.drive(client, new Rng(seededRandom(seed, at, loop)))),
    );
    this.running = Promise.all([...drives, this.driveLarge(clients[0]!)]);
  }

  get errors(): string {
    return summarizeErrors(this.clients);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await this.running;
    for (const client of this.clients) client.close();
  }

  private async drive(client: PipelinedClient, rng: Rng): Promise<void> {
    try {
      while (!this.isStopped) {
        await client.send(command(...draw(rng)));
        this.done++;
      }
    } catch {
      this.lost++;
    }
  }

  private async driveLarge(client: PipelinedClient): Promise<void> {
    const ends: readonly Draw[] = [
      () => ['DEL', 'large'],
      () => ['SET', 'large', 'small'],
      () => ['EXPIRE', 'large', EXPIRES_SECONDS_MIN],
    ];
    const rng = new Rng(seededRandom(0));
    try {
      for (let round = 0; !this.isStopped; round++) {
        const startMs = performance.now();
        // The key may hold a string from the previous round, which would make SADD fail.
        await client.send(command('DEL', 'large'));
        for (let at = 0; at < LARGE_MEMBERS && !this.isStopped; at += LARGE_MEMBERS_PER_COMMAND) {
          const some = Array.from({ length: LARGE_MEMBERS_PER_COMMAND }, (_, i) => `member:${at + i}`);
          await client.send(command('SADD', 'large', ...some));
        }
        await client.send(command(...ends[round % ends.length]!(rng)));
        const leftMs = LARGE_EVERY_MS - (performance.now() - startMs);
        if (leftMs > 0 && !this.isStopped) await new Promise((resolve) => setTimeout(resolve, leftMs));
      }
    } catch {
      this.lost++;
    }
  }
}
