/**
 * The workload of the focused scenarios: single commands and transactions that append unique values to a few
 * hot strings, and read them. Every operation is part of one history, which must be strictly serializable
 * (`jepsen-style/checkers/append.ts`).
 *
 * Keys are grouped by hash tag. There is one tag for each quarter of the hash slots, so in a table with four
 * slots, tag `i` belongs to slot `i`.
 */
import { type AppendTransaction, checkAppends } from '../../../jepsen-style/checkers/append.js';
import type { Reply } from '../../../src/resp/reply.js';
import type { Random } from '../../../src/runtime/random.js';
import { ASYNC_TABLE } from '../async-workload.js';
import { pick } from '../scenario.js';
import { type Command, textOf } from '../workload.js';

type Args = readonly string[];
type Append = AppendTransaction['appends'][number];
type Reads = AppendTransaction['reads'];

/** Their hash slots are 3300, 7365, 11298 and 15495. */
export const TAGS = ['{b}', '{c}', '{d}', '{a}'] as const;
export type Tag = (typeof TAGS)[number];

const KEYS_PER_TAG = 3;
const SEPARATOR = ';';
/** Large enough that a list is stored in pages. */
const LIST_ITEMS = Array.from({ length: 12 }, (_, at) => `${at}`.padEnd(400, '.'));
const APPEND_SCRIPT = "return redis.call('append', ARGV[1], ARGV[2])";

export class AppendWorkload {
  private readonly history = new Set<AppendTransaction>();
  /** The keys that the final read has not returned yet. */
  private readonly unread = new Set<string>();
  /** The lists whose expiry was removed in time, and that the final read has not returned yet. */
  private readonly persisted = new Set<string>();
  private generation = 0;
  private unique = 0;

  constructor(
    private readonly random: Random,
    /** Returns the next position in the history's total order. */
    private readonly now: () => number,
  ) {}

  /** Switches to new keys, so that values stay short. */
  renewKeys(): void {
    this.generation++;
  }

  // --- Operations on one slot ---

  readonly append = (tag = this.randomTag()): Command[] => [this.appendTo(this.randomKey(tag))];

  readonly read = (tag = this.randomTag()): Command[] => [this.readKeys([this.randomKey(tag)])];

  /** Reads all keys of a tag at one point in time. */
  readonly readTag = (tag = this.randomTag()): Command[] => [this.readKeys(this.keysOf(tag))];

  /** Pipelines a write behind a read of the same key. The read must not see that write. */
  readonly readThenAppend = (tag = this.randomTag()): Command[] => {
    const append = this.newAppend(this.randomKey(tag));
    const read = this.readKeys(this.keysOf(tag), (reads) => {
      if (reads.some(({ values }) => values.includes(append.value)))
        throw new Error(`a session read ${append.value} from ${append.key}, which it wrote later`);
    });
    return [read, this.appendCommand(append)];
  };

  /** Appends to each key of a tag, with separate commands. */
  readonly appendToEach = (tag = this.randomTag()): Command[] =>
    this.keysOf(tag).map((key) => this.appendTo(key));

  /** Appends in a script that declares another key. */
  readonly appendUndeclared = (tag = this.randomTag(), declaredTag = tag): Command[] => {
    const { argv, settle } = this.appendTo(this.randomKey(tag));
    return [{ argv: ['EVAL', APPEND_SCRIPT, '1', `${declaredTag}declared`, ...argv.slice(1)], settle }];
  };

  /** Watches a key, reads it, and appends to it. No other append may come between the read and this one. */
  readonly appendIfUnchanged = (tag = this.randomTag()): Command[] => {
    const key = this.randomKey(tag);
    let seen: readonly string[] | undefined;
    return [
      { argv: ['WATCH', key], settle: () => {} },
      this.readKeys([key], ([read]) => {
        seen = read!.values;
      }),
      ...this.transaction([key], [key], [], (reply) => {
        if (seen === undefined) return;
        const [missed] = parseReads([key], [reply])[0]!.values.slice(seen.length, -1);
        if (missed !== undefined) throw new Error(`not serializable: WATCH missed ${missed} in ${key}`);
      }),
    ];
  };

  private appendTo(key: string): Command {
    return this.appendCommand(this.newAppend(key));
  }

  private appendCommand(append: Append): Command {
    const end = this.begin([append]);
    return {
      argv: ['APPEND', append.key, append.value + SEPARATOR],
      settle: (outcome) => outcome !== 'unknown' && end(outcome === 'done' ? [] : undefined),
    };
  }

  // --- Transactions over the slots of two tags ---

  readonly appendAcross = (tags = this.randomTags()): Command[] =>
    this.transaction(this.keysAcross(tags), []);

  /** Appends to one key, and reads the others under shared locks. */
  readonly appendAndReadAcross = (tags = this.randomTags()): Command[] => {
    const keys = this.keysAcross(tags);
    return this.transaction(keys.splice(this.random.below(keys.length), 1), keys);
  };

  /** Needs no grants if one node leads both slots. */
  readonly readAcross = (tags = this.randomTags()): Command[] =>
    this.random.below(2) === 0
      ? [this.readKeys(this.keysAcross(tags))]
      : this.transaction([], this.keysAcross(tags));

  /** WATCH makes a read-only transaction ask for grants. */
  readonly readAcrossUnderGrants = (tags = this.randomTags()): Command[] => [
    { argv: ['WATCH', `${tags[0]}unchanged`], settle: () => {} },
    ...this.transaction([], this.keysAcross(tags)),
  ];

  /** Reads all keys of two tags, and `absentCount` keys of the second that do not exist. */
  readonly readTags = (tags: readonly [Tag, Tag], absentCount: number): Command[] => {
    const absent = Array.from({ length: absentCount }, (_, at) => `${tags[1]}absent${at}`);
    return [this.readKeys([...tags.flatMap((tag) => this.keysOf(tag)), ...absent])];
  };

  /** Creates a large list that is about to expire. */
  readonly createExpiringList = (tag: Tag, ttlMs: number): Command[] => {
    const key = this.listOf(tag);
    const create = [
      ['RPUSH', key, ...LIST_ITEMS],
      ['PEXPIRE', key, `${ttlMs}`],
    ];
    return multi(create, () => {});
  };

  /** Removes the expiry of the second tag's list. */
  readonly persistAcross = (tags: readonly [Tag, Tag]): Command[] => {
    const key = this.listOf(tags[1]);
    return this.transaction(this.keysAcross(tags).slice(0, 2), [], [['PERSIST', key]], (reply) => {
      if (reply.kind === 'integer' && Number(reply.value) === 1) this.persisted.add(key);
    });
  };

  /** Appends to one key, and runs a command in the async table. */
  readonly appendWithAsync = (command: Args): Command[] => [
    ...this.transaction([this.randomKey(this.randomTag())], [], [['SELECT', ASYNC_TABLE], command]),
    { argv: ['SELECT', '0'], settle: () => {} },
  ];

  // --- The final check ---

  get isFullyRead(): boolean {
    return this.unread.size === 0 && this.persisted.size === 0;
  }

  /** Reads the keys that no earlier call has read successfully. */
  finalRead(): Command[] {
    const strings = [...this.unread].map((key) => this.readKeys([key], () => this.unread.delete(key)));
    const lists = [...this.persisted].map(
      (key): Command => ({
        argv: ['LRANGE', key, '0', '-1'],
        settle: (outcome, reply) => {
          if (outcome !== 'done') return;
          if (textOf(reply!) !== LIST_ITEMS.join(''))
            throw new Error(`a transaction is partially lost: ${key} is incomplete`);
          this.persisted.delete(key);
        },
      }),
    );
    return [...strings, ...lists];
  }

  check(): void {
    const violation = checkAppends([...this.history]);
    if (violation !== undefined) throw new Error(`not serializable: ${violation}`);
  }

  private readKeys(keys: readonly string[], onRead?: (reads: Reads) => void): Command {
    const end = this.begin([]);
    return {
      argv: keys.length === 1 ? ['GET', ...keys] : ['MGET', ...keys],
      settle: (outcome, reply) => {
        if (outcome !== 'done') return end(undefined);
        const reads = parseReads(keys, reply!.kind === 'array' ? reply!.items : [reply!]);
        end(reads);
        onRead?.(reads);
      },
    };
  }

  /** The `more` commands follow the reads. `onCommit` receives the reply to the last command. */
  private transaction(
    written: readonly string[],
    read: readonly string[],
    more: readonly Args[] = [],
    onCommit?: (lastReply: Reply) => void,
  ): Command[] {
    const appends = written.map((key) => this.newAppend(key));
    const end = this.begin(appends);
    const commands = [
      ...appends.map(({ key, value }) => ['APPEND', key, value + SEPARATOR]),
      ...read.map((key) => ['GET', key]),
      ...more,
    ];
    return multi(commands, (replies) => {
      end(replies && parseReads(read, replies.slice(appends.length)));
      if (replies !== undefined) onCommit?.(replies.at(-1)!);
    });
  }

  /**
   * Records the start of an operation. The returned function takes its reads, or undefined if it had no
   * effect. It is not called if the outcome is unknown.
   */
  private begin(appends: readonly Append[]): (reads: Reads | undefined) => void {
    const start = this.now();
    const open = { label: `#${start}`, start, end: Infinity, appends, reads: [] };
    this.history.add(open);
    return (reads) => {
      this.history.delete(open);
      const end = this.now();
      if (reads !== undefined) this.history.add({ ...open, label: `#${start}..${end}`, end, reads });
    };
  }

  private newAppend(key: string): Append {
    this.unread.add(key);
    return { key, value: `value${++this.unique}` };
  }

  private keysOf(tag: Tag): string[] {
    return Array.from({ length: KEYS_PER_TAG }, (_, at) => `${tag}${this.generation}-${at}`);
  }

  private listOf(tag: Tag): string {
    return `${tag}${this.generation}-list`;
  }

  private randomKey(tag: Tag): string {
    return pick(this.random, this.keysOf(tag));
  }

  private keysAcross([first, second]: readonly [Tag, Tag]): string[] {
    const skipped = this.randomKey(first);
    return [...this.keysOf(first).filter((key) => key !== skipped), this.randomKey(second)];
  }

  private randomTag(): Tag {
    return pick(this.random, TAGS);
  }

  private randomTags(): readonly [Tag, Tag] {
    const first = this.randomTag();
    const others = TAGS.filter((tag) => tag !== first);
    return [first, pick(this.random, others)];
  }
}

/** `onOutcome` receives the replies, or undefined if the transaction had no effect. */
function multi(
  commands: readonly Args[],
  onOutcome: (replies: readonly Reply[] | undefined) => void,
): Command[] {
  const settle: Command['settle'] = (outcome, reply) => {
    if (outcome !== 'unknown') onOutcome(reply?.kind === 'array' ? reply.items : undefined);
  };
  return [
    ...[['MULTI'], ...commands].map((argv) => ({ argv, settle: () => {} })),
    { argv: ['EXEC'], settle },
  ];
}

function parseReads(keys: readonly string[], replies: readonly Reply[]): Reads {
  return keys.map((key, at) => ({ key, values: (textOf(replies[at]!) ?? '').split(SEPARATOR).slice(0, -1) }));
}
