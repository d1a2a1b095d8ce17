/**
 * A sequence of commands, one per line, to which every Redis replies the same. `""` is an empty argument.
 * Each sequence starts with an empty table.
 *
 * The edge cases of options, numbers and ranges are deliberate, because the test suites of client libraries
 * check them.
 */
export interface Sequence {
  readonly title: string;
  readonly lines: readonly string[];
}

export function sequence(title: string, text: string): Sequence {
  const lines = text.split('\n').map((line) => line.trim());
  return { title, lines: lines.filter((line) => line !== '') };
}
