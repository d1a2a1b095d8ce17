/**
 * Finds the keys in a command, by the target's own answer to COMMAND.
 */
import type { Reply } from '../../resp/reply.js';
import type { Argv } from '../client/command-encoding.js';
import { bytesOf } from '../client/command-encoding.js';
import { itemsOf, numberOf, textOf } from '../client/reply-accessors.js';

/** Places among the words; a negative `last` counts from the end. */
interface Places {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /** The places depend on the command's other arguments. */
  readonly isMovable: boolean;
}

export class KeyFinder {
  private readonly commands = new Map<string, Places>();

  /** `answer` is the reply to COMMAND. */
  constructor(answer: Reply) {
    this.learn(answer);
  }

  knows(argv: Argv): boolean {
    return this.commands.has(nameOf(argv));
  }

  /** Undefined when the keys can't be found. */
  keysOf(argv: Argv): readonly Buffer[] | undefined {
    const name = nameOf(argv);
    const places = this.commands.get(`${name}|${String(argv[1]).toLowerCase()}`) ?? this.commands.get(name);
    if (places === undefined || places.isMovable) return undefined;
    const { first, last, step } = places;
    if (first === 0) return [];
    const end = last < 0 ? argv.length + last : last;
    const keys: Buffer[] = [];
    for (let at = first; at <= end && at < argv.length; at += step) keys.push(bytesOf(argv[at]!));
    return keys;
  }

  private learn(answer: Reply): void {
    for (const entry of itemsOf(answer)) {
      const [name, , flags, first, last, step, , , , subcommands] = itemsOf(entry);
      const isMovable = itemsOf(flags).some((flag) => textOf(flag) === 'movablekeys');
      const [from, to, by] = [first, last, step].map((place) => numberOf(place) ?? 0);
      this.commands.set(textOf(name)!.toLowerCase(), { first: from!, last: to!, step: by!, isMovable });
      if (subcommands !== undefined) this.learn(subcommands);
    }
  }
}

export function nameOf(argv: Argv): string {
  return String(argv[0]).toLowerCase();
}
