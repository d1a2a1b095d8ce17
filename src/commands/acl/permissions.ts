/**
 * Evaluates a user's ACL rules against the commands that this node supports. The check runs for each request
 * of a restricted user, and for each command that a script calls on the user's behalf, since those may use
 * keys that the client did not name.
 *
 * A single selector must allow the entire call: the command, all of its keys and all of its channels.
 */
import { isKeyword } from '../core/arguments.js';
import type { CommandRegistry } from '../core/command-registry.js';
import type { Args, CommandSpec } from '../core/command-spec.js';
import type { KeyFlags, KeyPosition } from '../core/key-specs.js';
import { globMatches } from '../util/glob.js';
import type { KeyPattern, Selector } from './selector.js';
import type { User } from './user.js';

/** A call of a known command with a valid number of arguments. */
export interface Call {
  readonly spec: CommandSpec;
  readonly argv: Args;
}

export interface Denial {
  readonly reason: 'command' | 'key' | 'channel';
  /** The command's name, the key or the channel. */
  readonly object: string;
  /** The complete error message, as in Redis. */
  readonly text: string;
}

/** Denial reasons, from least to most specific. */
const REASONS = ['command', 'key', 'channel'] as const;

interface Violation {
  readonly reason: Denial['reason'];
  /** Index of the offending argument. */
  readonly at: number;
}

export class Permissions {
  private readonly selectors: readonly CompiledSelector[];

  constructor(
    private readonly name: string,
    user: User,
    registry: CommandRegistry,
  ) {
    this.selectors = [user.root, ...user.selectors].map(
      (selector) => new CompiledSelector(selector, registry),
    );
  }

  /** Returns the reason that the call is denied, or undefined if it is allowed. */
  check(call: Call): Denial | undefined {
    let mostSpecific: Violation = { reason: 'command', at: 0 };
    for (const selector of this.selectors) {
      const violation = selector.findViolation(call);
      if (violation === undefined) return this.checkSortPatterns(call) ?? this.checkRangeCommand(call);
      const order = REASONS.indexOf(violation.reason) - REASONS.indexOf(mostSpecific.reason);
      if (order > 0 || (order === 0 && violation.at > mostSpecific.at)) mostSpecific = violation;
    }
    const { reason, at } = mostSpecific;
    if (reason === 'command') return this.commandDenial(call.spec);
    const text = `NOPERM No permissions to access a ${reason}`;
    return { reason, object: call.argv[at]!.toString('latin1'), text };
  }

  mayUseChannel(channel: Buffer, isPattern: boolean): boolean {
    return this.selectors.some((selector) => selector.mayUseChannel(channel, isPattern));
  }

  /**
   * Returns true if one selector allows both the call and every key that starts with one of the prefixes.
   * Search commands require this. Write access includes read access, because a query finds the keys.
   */
  mayAccessPrefixes(call: Call, prefixes: readonly string[], access: 'read' | 'write'): boolean {
    return this.selectors.some(
      (selector) =>
        selector.findViolation(call) === undefined &&
        prefixes.every(
          (prefix) => selector.coversPrefix(prefix, 'read') && selector.coversPrefix(prefix, access),
        ),
    );
  }

  private commandDenial({ name }: CommandSpec): Denial {
    const text = `NOPERM User ${this.name} has no permissions to run the '${name}' command`;
    return { reason: 'command', object: name, text };
  }

  /** TALUS.RANGE and its wrappers return arbitrary keys with their values, so they require read access to all keys. */
  private checkRangeCommand(call: Call): Denial | undefined {
    if (call.spec.routing !== 'range') return undefined;
    if (
      this.selectors.some((selector) => selector.findViolation(call) === undefined && selector.readsAllKeys)
    )
      return undefined;
    return { reason: 'key', object: call.spec.name, text: 'NOPERM No permissions to access a key' };
  }

  /**
   * The BY and GET patterns of SORT read keys that are not known in advance, so they require read access to
   * all keys.
   */
  private checkSortPatterns(call: Call): Denial | undefined {
    const option = externalKeyOption(call);
    if (option === undefined) return undefined;
    const isAllowed = this.selectors.some(
      (selector) => selector.findViolation(call) === undefined && selector.readsAllKeys,
    );
    if (isAllowed) return undefined;
    const text = `ERR ${option} option of SORT denied due to insufficient ACL permissions.`;
    return { reason: 'key', object: call.spec.name, text };
  }
}

/** Returns the first option of SORT that reads other keys. Both options may be repeated, so all are checked. */
function externalKeyOption({ spec, argv }: Call): 'BY' | 'GET' | undefined {
  if (spec.name !== 'sort' && spec.name !== 'sort_ro') return undefined;
  for (let at = 2; at + 1 < argv.length; at++) {
    const [option, value] = [argv[at]!, argv[at + 1]!];
    if (isKeyword(option, 'by') && value.includes('*')) return 'BY';
    if (isKeyword(option, 'get') && !value.equals(OWN_ELEMENT)) return 'GET';
    if (OPTIONS_WITH_NAME.some((name) => isKeyword(option, name))) at++;
  }
  return undefined;
}

/** The options of SORT that are followed by a pattern or a key, which could itself be spelled like an option. */
const OPTIONS_WITH_NAME = ['by', 'get', 'store'];
const OWN_ELEMENT = Buffer.from('#');

class CompiledSelector {
  private readonly allowed: ReadonlySet<CommandSpec>;
  /** The allowed first arguments of commands that are restricted to specific ones, as in `+select|0`. */
  private readonly firstArguments = new Map<CommandSpec, string[]>();
  private readonly keys: 'all' | readonly CompiledPattern[];
  private readonly channels: 'all' | readonly Buffer[];

  constructor(selector: Selector, registry: CommandRegistry) {
    this.allowed = this.computeAllowed(selector, registry);
    this.keys =
      selector.keys === 'all'
        ? 'all'
        : selector.keys.map((item) => ({ ...item, glob: Buffer.from(item.pattern, 'latin1') }));
    this.channels =
      selector.channels === 'all' ? 'all' : selector.channels.map((item) => Buffer.from(item, 'latin1'));
  }

  get readsAllKeys(): boolean {
    return this.keys === 'all' || this.keys.some(({ pattern, reads }) => reads && pattern === '*');
  }

  coversPrefix(prefix: string, access: 'read' | 'write'): boolean {
    if (this.keys === 'all') return true;
    // A pattern that matches the prefix and ends in an unescaped star also matches any longer key.
    return this.keys.some(
      ({ pattern, glob, reads, writes }) =>
        (access === 'read' ? reads : writes) &&
        /^[^\\[]*\*$/.test(pattern) &&
        (pattern === '*' || globMatches(glob, Buffer.from(prefix, 'latin1'))),
    );
  }

  findViolation({ spec, argv }: Call): Violation | undefined {
    if (!this.allowsCommand(spec, argv)) return { reason: 'command', at: 0 };
    if (this.keys !== 'all' && spec.keys !== undefined) {
      const position = spec.keys.positions(argv).find((item) => !this.allowsKey(item, argv));
      if (position !== undefined) return { reason: 'key', at: position.at };
    }
    if (this.channels === 'all') return undefined;
    const channel = channelPositions(spec, argv).find(
      ({ at, isPattern }) => !this.mayUseChannel(argv[at]!, isPattern),
    );
    return channel && { reason: 'channel', at: channel.at };
  }

  private allowsCommand(spec: CommandSpec, argv: Args): boolean {
    if (this.allowed.has(spec) || spec.flags.includes('no_auth')) return true;
    const allowedArgs = this.firstArguments.get(spec);
    return (
      allowedArgs !== undefined && argv.length > 1 && allowedArgs.some((arg) => isKeyword(argv[1]!, arg))
    );
  }

  private allowsKey({ at, flags }: KeyPosition, argv: Args): boolean {
    if (this.keys === 'all' || flags.includes('not_key')) return true;
    const needsRead = flags.includes('access');
    const needsWrite = WRITE_FLAGS.some((flag) => flags.includes(flag));
    return this.keys.some(
      ({ glob, reads, writes }) =>
        (reads || !needsRead) && (writes || !needsWrite) && globMatches(glob, argv[at]!),
    );
  }

  /** Returns whether a channel or pattern is allowed. A pattern must match one of the rules literally. */
  mayUseChannel(channel: Buffer, isPattern: boolean): boolean {
    if (this.channels === 'all') return true;
    return this.channels.some((glob) => (isPattern ? glob.equals(channel) : globMatches(glob, channel)));
  }

  private computeAllowed(
    { allCommands, commands }: Selector,
    registry: CommandRegistry,
  ): ReadonlySet<CommandSpec> {
    const specs = registry.specs.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
    const allowed = new Set(allCommands ? specs : []);
    const setAllowed = (spec: CommandSpec, isAllowed: boolean): void => {
      this.firstArguments.delete(spec);
      for (const item of [spec, ...(spec.subcommands ?? [])]) {
        if (isAllowed) allowed.add(item);
        else allowed.delete(item);
      }
    };
    for (const rule of commands) {
      const name = rule.slice(1);
      const isAllowed = rule.startsWith('+');
      if (name.startsWith('@')) {
        const category = name.slice(1);
        for (const spec of specs) if (spec.categories.includes(category)) setAllowed(spec, isAllowed);
        continue;
      }
      const spec = registry.findByName(name);
      if (spec !== undefined) setAllowed(spec, isAllowed);
      else this.allowFirstArgument(name, registry);
    }
    return allowed;
  }

  private allowFirstArgument(name: string, registry: CommandRegistry): void {
    const [command = '', arg = ''] = name.split('|');
    const spec = registry.findByName(command);
    // A subcommand that this node does not support cannot be called on it, so the rule can be ignored.
    if (spec === undefined || spec.subcommands !== undefined || arg === '') return;
    const allowedArgs = this.firstArguments.get(spec);
    if (allowedArgs === undefined) this.firstArguments.set(spec, [arg]);
    else allowedArgs.push(arg);
  }
}

interface CompiledPattern extends KeyPattern {
  readonly glob: Buffer;
}

const WRITE_FLAGS: KeyFlags = ['insert', 'delete', 'update'];

interface ChannelPosition {
  readonly at: number;
  readonly isPattern: boolean;
}

/**
 * Returns the positions of the channels that a command publishes or subscribes to. Unsubscribing requires no
 * permission.
 */
function channelPositions({ name }: CommandSpec, argv: Args): readonly ChannelPosition[] {
  switch (name) {
    case 'publish':
    case 'spublish':
      return [{ at: 1, isPattern: false }];
    case 'subscribe':
    case 'ssubscribe':
    case 'psubscribe':
      return argv.slice(1).map((_, index) => ({ at: index + 1, isPattern: name === 'psubscribe' }));
    default:
      return [];
  }
}
