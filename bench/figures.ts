/**
 * Puts measured figures into a page: between `<!-- figures: NAME -->` and `<!-- end -->` go the table and the goals of
 * `bench/out/NAME.json`. All else is written by hand, and what was not measured since stays as it is.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { loadResults, type Results } from './results.js';

const STATS = /(<!-- figures: (\S+) -->\n)[\s\S]*?(<!-- end -->)/g;

/** The soak leaves its picture itself. */
function pictureOf(name: string): readonly string[] {
  const file = join('docs', 'img', `${name}.svg`);
  return existsSync(join(packageRoot(), file)) ? [`![${name}](../${file})`, ''] : [];
}

/** Of many goals, those that were met are in the table already. */
const SHOWN_MAX = 20;

function linesOf(goals: Results['goals']): readonly string[] {
  const isLong = goals.length > SHOWN_MAX;
  const shown = goals.filter(({ verdict }) => !isLong || verdict !== 'met');
  const lines = shown.map(({ verdict, text }) => `- ${verdict.toUpperCase()}: ${text}`);
  return isLong ? [`- MET: ${goals.length - shown.length} of ${goals.length} goals`, ...lines] : lines;
}

/** A list with an empty line behind it; nothing for none. */
function list(lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : [...lines, ''];
}

export function sectionOf({ name, machine, takenAt, settings, columns, rows, goals }: Results): string {
  const row = (cells: readonly string[]): string => `| ${cells.join(' | ')} |`;
  return [
    `${machine}; ${takenAt} UTC.`,
    '',
    ...list(settings.map((setting) => `- ${setting}`)),
    row(columns),
    row(columns.map(() => '---')),
    ...rows.map(row),
    '',
    ...list(linesOf(goals)),
    ...pictureOf(name),
  ].join('\n');
}

export function writeStats(page: string): void {
  const before = readFileSync(page, 'utf8');
  const after = before.replace(STATS, (whole: string, begin: string, name: string, end: string) => {
    const results = loadResults(name);
    process.stdout.write(
      `${name}: ${results === undefined ? 'not measured, left as it is' : results.takenAt}\n`,
    );
    return results === undefined ? whole : `${begin}${sectionOf(results)}${end}`;
  });
  writeFileSync(page, after);
}
