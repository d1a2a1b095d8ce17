/**
 * Parses the shebang line of a script or function library, such as `#!lua flags=no-writes,allow-stale` or
 * `#!lua name=mylib`.
 */
import { CommandError } from '../core/command-spec.js';
import { SCRIPT_FLAGS, type ScriptFlag } from './script-engine.js';

export interface Shebang {
  /** The engine name (`#!lua`) followed by the options. */
  readonly tokens: readonly string[];
  /**
   * The offset of the newline that ends the shebang. The code starts with that newline, so that line numbers
   * are preserved.
   */
  readonly end: number;
}

const LINE_END = 10;

/**
 * Parses the shebang, or returns undefined if the text has none. Throws `unterminatedMessage` if no newline
 * follows it.
 */
export function parseShebang(text: Buffer, unterminatedMessage: string): Shebang | undefined {
  if (text[0] !== 0x23 || text[1] !== 0x21) return undefined;
  const end = text.indexOf(LINE_END);
  if (end === -1) throw new CommandError(`ERR ${unterminatedMessage}`);
  const tokens = text.toString('latin1', 0, end).match(TOKEN) ?? [];
  return { tokens: tokens.map((token) => token.replace(QUOTED, '$2')), end };
}

/** Tokens are separated by whitespace, except inside quotes. */
const TOKEN = /(?:"[^"]*"|'[^']*'|\S)+/g;
const QUOTED = /(["'])(.*?)\1/g;

export interface ScriptHeader {
  /** Undefined for a script without a shebang, which keeps Redis' legacy behavior. */
  readonly flags: ReadonlySet<ScriptFlag> | undefined;
  readonly codeOffset: number;
}

/** Parses a script's optional shebang. Throws a `CommandError` if Redis would reject it. */
export function parseScriptHeader(text: Buffer): ScriptHeader {
  const shebang = parseShebang(text, 'Invalid script shebang');
  if (shebang === undefined) return { flags: undefined, codeOffset: 0 };
  const [engine, ...options] = shebang.tokens;
  if (engine !== '#!lua') throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags = new Set<ScriptFlag>();
  for (const option of options) {
    if (!option.startsWith('flags=')) throw new CommandError(`ERR Unknown lua shebang option: ${option}`);
    for (const name of option.slice('flags='.length).split(',')) {
      const flag = SCRIPT_FLAGS.find((candidate) => candidate === name);
      if (flag === undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${name}`);
      flags.add(flag);
    }
  }
  return { flags, codeOffset: shebang.end };
}
