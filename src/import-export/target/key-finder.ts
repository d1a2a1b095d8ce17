/**
 * Finds the key arguments of a command, using the key positions that the target reports in its reply to
 * COMMAND.
 */
import type { Reply } from '../../resp/reply.js';
import type { Argv } from '../client/command-encoding.js';
import { argToBuffer } from '../client/command-encoding.js';
import { replyItems, replyNumber, replyText } from '../client/reply-accessors.js';

/** The argument indexes of a command's keys. A negative `last` counts from the end. */
interface KeyPositions {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /** True if the key positions depend on the command's other arguments (the `movablekeys` flag). */
  readonly isMovable: boolean;
}

export class KeyFinder {
  private readonly commands = new Map<string, KeyPositions>();

  /** `commandReply` is the target's reply to COMMAND. */
  constructor(commandReply: Reply) {
    this.addCommands(commandReply);
  }

  hasCommand(argv: Argv): boolean {
    return this.commands.has(commandName(argv));
  }

  /** Returns the command's keys, or undefined if their positions are unknown. */
  findKeys(argv: Argv): readonly Buffer[] | undefined {
    const name = commandName(argv);
    const positions =
      this.commands.get(`${name}|${String(argv[1]).toLowerCase()}`) ?? this.commands.get(name);
    if (positions === undefined || positions.isMovable) return undefined;
    const { first, last, step } = positions;
    if (first === 0) return [];
    const end = last < 0 ? argv.length + last : last;
    const keys: Buffer[] = [];
    for (let at = first; at <= end && at < argv.length; at += step) keys.push(argToBuffer(argv[at]!));
    return keys;
  }

  private addCommands(commandReply: Reply): void {
    for (const entry of replyItems(commandReply)) {
      const [name, , flags, first, last, step, , , , subcommands] = replyItems(entry);
      const isMovable = replyItems(flags).some((flag) => replyText(flag) === 'movablekeys');
      const [from, to, by] = [first, last, step].map((position) => replyNumber(position) ?? 0);
      this.commands.set(replyText(name)!.toLowerCase(), { first: from!, last: to!, step: by!, isMovable });
      if (subcommands !== undefined) this.addCommands(subcommands);
    }
  }
}

export function commandName(argv: Argv): string {
  return String(argv[0]).toLowerCase();
}
