/** The first line of a script or a library that says what it is: `#!lua flags=no-writes,allow-stale`, `#!lua name=mylib`. */
import { CommandError } from '../core/command-spec.js';
import { SCRIPT_FLAGS, type ScriptFlag } from './script-engine.js';

export interface Shebang {
  /** Its parts: `#!lua`, then options. */
  readonly parts: readonly string[];
  /** Where the line ends: the code begins with its line end, so that lines keep their numbers. */
  readonly end: number;
}

const LINE_END = 10;

/** undefined where the text doesn't begin with one. `broken`: what to say of one that doesn't end. */
export function shebangOf(text: Buffer, broken: string): Shebang | undefined {
  if (text[0] !== 0x23 || text[1] !== 0x21) return undefined;
  const end = text.indexOf(LINE_END);
  if (end === -1) throw new CommandError(`ERR ${broken}`);
  const parts = text.toString('latin1', 0, end).match(WORD) ?? [];
  return { parts: parts.map((part) => part.replace(QUOTED, '$2')), end };
}

/** Blanks part words, but for those in quotes. */
const WORD = /(?:"[^"]*"|'[^']*'|\S)+/g;
const QUOTED = /(["'])(.*?)\1/g;

export interface ScriptHead {
  /** undefined: a script that says nothing may do what scripts always could. */
  readonly flags: ReadonlySet<ScriptFlag> | undefined;
  readonly codeAt: number;
}

/** Throws CommandError on what Redis doesn't take. */
export function scriptHead(text: Buffer): ScriptHead {
  const shebang = shebangOf(text, 'Invalid script shebang');
  if (shebang === undefined) return { flags: undefined, codeAt: 0 };
  const [engine, ...options] = shebang.parts;
  if (engine !== '#!lua') throw new CommandError(`ERR Unexpected engine in script shebang: ${engine}`);
  const flags = new Set<ScriptFlag>();
  for (const option of options) {
    if (!option.startsWith('flags=')) throw new CommandError(`ERR Unknown lua shebang option: ${option}`);
    for (const word of option.slice('flags='.length).split(',')) {
      const flag = SCRIPT_FLAGS.find((one) => one === word);
      if (flag === undefined) throw new CommandError(`ERR Unexpected flag in script shebang: ${word}`);
      flags.add(flag);
    }
  }
  return { flags, codeAt: shebang.end };
}
