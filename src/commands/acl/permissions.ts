/**
 * What a user may do: its rules worked out against the commands that this node has. Asked for each request of a user that has limits, and
 * by whoever runs commands in a client's name with keys that the client didn't name (scripts).
 *
 * One set of rights must allow the whole of a command: command, all keys, all channels.
 */
import { isWord } from '../core/arguments.js';
import type { Catalogue } from '../core/command-registry.js';
import type { Args, CommandRow } from '../core/command-spec.js';
import type { KeyFlags, KeyPlace } from '../core/key-specs.js';
import { globMatches } from '../util/glob.js';
import type { KeyPattern, Selector } from './selector.js';
import type { User } from './user.js';

/** A command that is known, with as many arguments as it should have. */
export interface Call {
  readonly row: CommandRow;
  readonly argv: Args;
}

export interface Denial {
  readonly reason: 'command' | 'key' | 'channel';
  /** The command's name, the key or the channel. */
  readonly object: string;
  /** The whole error, as in Redis. */
  readonly text: string;
}

/** In the order of what it says most about. */
const REASONS = ['command', 'key', 'channel'] as const;

interface Refusal {
  readonly reason: Denial['reason'];
  /** Among the arguments. */
  readonly at: number;
}

export class Permissions {
  private readonly rights: readonly Rights[];

  constructor(
    private readonly name: string,
    user: User,
    catalogue: Catalogue,
  ) {
    this.rights = [user.root, ...user.selectors].map((selector) => new Rights(selector, catalogue));
  }

  /** Undefined: it may. */
  denialOf(call: Call): Denial | undefined {
    let worst: Refusal = { reason: 'command', at: 0 };
    for (const rights of this.rights) {
      const refusal = rights.refusalOf(call);
      if (refusal === undefined) return this.sortDenial(call) ?? this.rangeDenial(call);
      const order = REASONS.indexOf(refusal.reason) - REASONS.indexOf(worst.reason);
      if (order > 0 || (order === 0 && refusal.at > worst.at)) worst = refusal;
    }
    const { reason, at } = worst;
    if (reason === 'command') return this.commandDenial(call.row);
    const text = `NOPERM No permissions to access a ${reason}`;
    return { reason, object: call.argv[at]!.toString('latin1'), text };
  }

  mayHear(channel: Buffer, isPattern: boolean): boolean {
    return this.rights.some((rights) => rights.mayHear(channel, isPattern));
  }

  private commandDenial({ name }: CommandRow): Denial {
    const text = `NOPERM User ${this.name} has no permissions to run the '${name}' command`;
    return { reason: 'command', object: name, text };
  }

  /** Whatever keys there are come with what they hold. */
  private rangeDenial(call: Call): Denial | undefined {
    if (call.row.name !== 'talus.range') return undefined;
    if (this.rights.some((rights) => rights.refusalOf(call) === undefined && rights.readsAll))
      return undefined;
    return { reason: 'key', object: call.row.name, text: 'NOPERM No permissions to access a key' };
  }

  /** A pattern of SORT reads keys that nobody can tell beforehand: only who may read all of them has it. */
  private sortDenial(call: Call): Denial | undefined {
    const option = outsideOption(call);
    if (option === undefined) return undefined;
    const isFree = this.rights.some((rights) => rights.refusalOf(call) === undefined && rights.readsAll);
    if (isFree) return undefined;
    const text = `ERR ${option} option of SORT denied due to insufficient ACL permissions.`;
    return { reason: 'key', object: call.row.name, text };
  }
}

function outsideOption({ row, argv }: Call): 'BY' | 'GET' | undefined {
  if (row.name !== 'sort' && row.name !== 'sort_ro') return undefined;
  const wordAfter = (option: string): Buffer | undefined =>
    argv.find((_, at) => at > 2 && isWord(argv[at - 1]!, option));
  if (wordAfter('by')?.includes('*')) return 'BY';
  const got = wordAfter('get');
  return got === undefined || got.equals(OWN_ELEMENT) ? undefined : 'GET';
}

const OWN_ELEMENT = Buffer.from('#');

class Rights {
  private readonly allowed: ReadonlySet<CommandRow>;
  /** First arguments of commands that are allowed only with certain ones. */
  private readonly firstArguments = new Map<CommandRow, string[]>();
  private readonly keys: 'all' | readonly CompiledPattern[];
  private readonly channels: 'all' | readonly Buffer[];

  constructor(selector: Selector, catalogue: Catalogue) {
    this.allowed = this.allowedBy(selector, catalogue);
    this.keys =
      selector.keys === 'all'
        ? 'all'
        : selector.keys.map((one) => ({ ...one, glob: Buffer.from(one.pattern, 'latin1') }));
    this.channels =
      selector.channels === 'all' ? 'all' : selector.channels.map((one) => Buffer.from(one, 'latin1'));
  }

  get readsAll(): boolean {
    return this.keys === 'all' || this.keys.some(({ pattern, reads }) => reads && pattern === '*');
  }

  refusalOf({ row, argv }: Call): Refusal | undefined {
    if (!this.runs(row, argv)) return { reason: 'command', at: 0 };
    if (this.keys !== 'all' && row.keys !== undefined) {
      const place = row.keys.places(argv).find((one) => !this.mayTouch(one, argv));
      if (place !== undefined) return { reason: 'key', at: place.at };
    }
    if (this.channels === 'all') return undefined;
    const channel = channelsOf(row, argv).find(({ at, isPattern }) => !this.mayHear(argv[at]!, isPattern));
    return channel && { reason: 'channel', at: channel.at };
  }

  private runs(row: CommandRow, argv: Args): boolean {
    if (this.allowed.has(row) || row.flags.includes('no_auth')) return true;
    const words = this.firstArguments.get(row);
    return words !== undefined && argv.length > 1 && words.some((word) => isWord(argv[1]!, word));
  }

  private mayTouch({ at, flags }: KeyPlace, argv: Args): boolean {
    if (this.keys === 'all' || flags.includes('not_key')) return true;
    const needsRead = flags.includes('access');
    const needsWrite = WRITES.some((flag) => flags.includes(flag));
    return this.keys.some(
      ({ glob, reads, writes }) =>
        (reads || !needsRead) && (writes || !needsWrite) && globMatches(glob, argv[at]!),
    );
  }

  /** A pattern must be among the rules as it is. */
  mayHear(channel: Buffer, isPattern: boolean): boolean {
    if (this.channels === 'all') return true;
    return this.channels.some((glob) => (isPattern ? glob.equals(channel) : globMatches(glob, channel)));
  }

  private allowedBy({ allCommands, commands }: Selector, catalogue: Catalogue): ReadonlySet<CommandRow> {
    const rows = catalogue.rows.flatMap((row) => [row, ...(row.subcommands ?? [])]);
    const allowed = new Set(allCommands ? rows : []);
    const change = (row: CommandRow, isAllowed: boolean): void => {
      this.firstArguments.delete(row);
      for (const one of [row, ...(row.subcommands ?? [])]) {
        if (isAllowed) allowed.add(one);
        else allowed.delete(one);
      }
    };
    for (const rule of commands) {
      const name = rule.slice(1);
      const isAllowed = rule.startsWith('+');
      if (name.startsWith('@')) {
        const category = name.slice(1);
        for (const row of rows) if (row.categories.includes(category)) change(row, isAllowed);
        continue;
      }
      const row = catalogue.named(name);
      if (row !== undefined) change(row, isAllowed);
      else this.allowFirstArgument(name, catalogue);
    }
    return allowed;
  }

  private allowFirstArgument(name: string, catalogue: Catalogue): void {
    const [command = '', word = ''] = name.split('|');
    const row = catalogue.named(command);
    // A subcommand that this node doesn't have can't be called here either.
    if (row === undefined || row.subcommands !== undefined || word === '') return;
    const words = this.firstArguments.get(row);
    if (words === undefined) this.firstArguments.set(row, [word]);
    else words.push(word);
  }
}

interface CompiledPattern extends KeyPattern {
  readonly glob: Buffer;
}

const WRITES: KeyFlags = ['insert', 'delete', 'update'];

interface ChannelPlace {
  readonly at: number;
  readonly isPattern: boolean;
}

/** Channels that a command speaks to or listens to; whoever leaves one needs no right to it. */
function channelsOf({ name }: CommandRow, argv: Args): readonly ChannelPlace[] {
  switch (name) {
    case 'publish':
    case 'spublish':
      return [{ at: 1, isPattern: false }];
    case 'subscribe':
    case 'ssubscribe':
    case 'psubscribe':
      return argv.slice(1).map((_, before) => ({ at: before + 1, isPattern: name === 'psubscribe' }));
    default:
      return [];
  }
}
