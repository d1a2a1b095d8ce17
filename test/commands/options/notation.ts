/**
 * The notation of the cases that show that options take effect. Each line is one case:
 * - `;` separates commands, and single quotes make one argument.
 * - `a,b` as the first word stands for one case with each command.
 * - `<x|y|z>` lists alternatives, which must all have different outcomes. The line's other lists stay at their first.
 * - A command must not fail unless it starts with `?`.
 */
import { words } from '../../search/client.js';

export interface Comparison {
  readonly lines: readonly string[];
  /** The start of the command that varies, and the words in which it does. */
  readonly command: readonly string[];
  readonly options: readonly string[];
}

const ALTERNATIVES = /<([^<>]*)>/g;

export function parseCases(text: string): readonly Comparison[] {
  return text
    .trim()
    .split(/\n+/)
    .flatMap((line) =>
      line
        .split(' ', 1)[0]!
        .split(',')
        .map((name) => line.replace(/\S+/, name)),
    )
    .flatMap((line) =>
      Array.from(line.matchAll(ALTERNATIVES), (match) => comparisonAt(line, match.index, match[1]!)),
    );
}

function comparisonAt(line: string, position: number, list: string): Comparison {
  const lineWith = (chosen: string): string =>
    line.replace(ALTERNATIVES, (_, other: string, at) => (at === position ? chosen : other.split('|')[0]!));
  return {
    lines: list.split('|').map(lineWith),
    command: commandsOf(line.slice(0, position)).at(-1)!.argv,
    options: list.toUpperCase().split(/[ |]/),
  };
}

export function commandsOf(line: string): readonly { readonly argv: string[]; readonly mayFail: boolean }[] {
  return line
    .split(' ; ')
    .map((text) => ({ argv: words(text.replace(/^\?/, '')), mayFail: text.startsWith('?') }));
}
