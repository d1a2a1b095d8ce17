/** The first line of a script or a library that says what it is: `#!lua flags=no-writes,allow-stale`, `#!lua name=mylib`. */
import { CommandError } from '../core/command-spec.js';
import { SCRIPT_FLAGS, type ScriptFlag } from './script-engine.js';

export interface Shebang {
  /** Its parts: `#!lua`, then options. */
  readonly tokens: readonly string[];
  /** Where the line ends: the code begins with its line end, so that lines keep their numbers. */
  readonly end: number;
}

const LINE_END = 10;

/** undefined where the text doesn't begin with one. `broken`: what to say of one that doesn't end. */
export function parseShebang(text: Buffer, unterminatedMessage: string): Shebang | undefined {
  if (text[0] !== 0x23 || text[1] !== 0x21) return undefined;
  const end = text.indexOf(LINE_END);
  if (end === -1) throw new CommandError(`ERR ${unterminatedMessage}`);
  const tokens = text.toString('latin1', 0, end).match(TOKEN) ?? [];
  return { tokens: tokens.map((token) => token.replace(QUOTED, '$2')), end };
}

/** Blanks part words, but for those in quotes. */
const TOKEN = /(?:"[^"]*"|'[^']*'|\S)+/g;
const QUOTED = /(["'])(.*?)\1/g;

export interface ScriptHeader {
  /** undefined: a script that says nothing may do what scripts always could. */
  readonly flags: ReadonlySet<ScriptFlag> | undefined;
  readonly codeOffset: number;
}

/** Throws CommandError on what Redis doesn't take. */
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
