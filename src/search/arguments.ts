/** Reads the arguments of a search command as latin1 strings, with one character for each byte. */

import { type Args, CommandError } from '../commands/core/command-spec.js';
import { fromLatin1, toLatin1 } from '../util/bytes.js';

const QUOTED_LENGTH_MAX = 100;
const NUMBER = /^[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?$/i;
const INFINITY = /^([-+]?)inf(?:inity)?$/i;

export function fromUtf8(text: string): string {
  return isAscii(text) ? text : toLatin1(Buffer.from(text));
}

export function toUtf8(bytes: string): string {
  return isAscii(bytes) ? bytes : fromLatin1(bytes).toString();
}

export function isAscii(text: string): boolean {
  return !/[\x80-\uffff]/.test(text);
}

/** Prepares a client's text for an error message, which is a single line. */
export function quote(bytes: string): string {
  return toUtf8(bytes.slice(0, QUOTED_LENGTH_MAX)).replace(/[\r\n]/g, ' ');
}

/** Returns undefined if the text is not a decimal number or an infinity. */
export function parseNumber(text: string): number | undefined {
  if (NUMBER.test(text)) return Number(text);
  const sign = INFINITY.exec(text)?.[1];
  if (sign === undefined) return undefined;
  return sign === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

export class ArgumentReader {
  constructor(
    private readonly args: Args,
    public at = 1,
  ) {}

  get hasMore(): boolean {
    return this.at < this.args.length;
  }

  /** Returns the next argument in upper case, without consuming it. */
  peek(): string | undefined {
    return this.args[this.at]?.toString('latin1', 0, QUOTED_LENGTH_MAX).toUpperCase();
  }

  /** Consumes the next argument if it is this keyword. */
  accept(keyword: string): boolean {
    if (this.peek() !== keyword) return false;
    this.at++;
    return true;
  }

  /** `option` names the argument in error messages. */
  text(option: string): string {
    const arg = this.args[this.at++];
    if (arg === undefined) throw badArguments(option, 'Expected an argument, but none provided');
    return toLatin1(arg);
  }

  keyword(option: string): string {
    return this.text(option).toUpperCase();
  }

  number(option: string): number {
    const value = parseNumber(this.text(option));
    if (value === undefined) throw badArguments(option, 'Could not convert argument to expected type');
    return value;
  }

  integer(option: string, min = 0, max = Number.MAX_SAFE_INTEGER): number {
    const value = this.number(option);
    if (!Number.isInteger(value)) throw badArguments(option, 'Could not convert argument to expected type');
    if (value < min || value > max) throw badArguments(option, 'Value is outside acceptable bounds');
    return value;
  }

  /** Reads a count, and then that many arguments. */
  list(option: string): string[] {
    const count = this.integer(option);
    if (count > this.args.length - this.at)
      throw badArguments(option, 'Expected an argument, but none provided');
    return Array.from({ length: count }, () => this.text(option));
  }

  /** Returns the remaining arguments without consuming them. */
  rest(): readonly string[] {
    return this.args.slice(this.at).map(toLatin1);
  }

  unknownArgument(): CommandError {
    return new CommandError(`Unknown argument \`${quote(toLatin1(this.args[this.at]!))}\``);
  }
}

export function badArguments(option: string, reason: string): CommandError {
  return new CommandError(`Bad arguments for ${option}: ${reason}`);
}
