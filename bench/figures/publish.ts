/** Writes results between the `<!-- figures: NAME -->` and `<!-- end -->` lines of the pages that show them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Headline } from '../report.js';
import { formatRow, type Row } from '../results.js';
import { formatRatio, type HeadlineGroups, renderChart } from './chart.js';

export const PAGE = 'docs/reference/performance.md';
export const CHART = 'docs/img/performance.svg';
export const BLOCKS = /^<!-- figures: (\S+) -->\n([\s\S]*?)^<!-- end -->/gm;

export interface SectionResult {
  readonly name: string;
  readonly command: string;
  readonly group?: string;
  /** The contents of the files that `startTable` wrote. */
  readonly tables: readonly string[];
  readonly headlines: readonly Headline[];
}

/** Returns the files that it wrote. It writes none if a page does not have exactly the expected blocks. */
export function publish(root: string, setup: string, results: readonly SectionResult[]): string[] {
  const headlines = results.flatMap(({ group, headlines }) =>
    group === undefined ? [] : headlines.map((headline) => ({ ...headline, group })),
  );
  const groups = Map.groupBy(headlines, ({ group }) => group);
  const sections = Object.fromEntries(results.map((result) => [result.name, formatSection(result)]));
  const files = {
    [PAGE]: fillBlocks(join(root, PAGE), { setup, ...sections }),
    'README.md': fillBlocks(join(root, 'README.md'), { setup, headlines: formatHeadlines(groups) }),
    [CHART]: renderChart(groups),
  };
  for (const [file, text] of Object.entries(files)) writeFileSync(join(root, file), text);
  return Object.keys(files);
}

function fillBlocks(file: string, contents: Readonly<Record<string, string>>): string {
  const page = readFileSync(file, 'utf8');
  const [found, expected] = [
    [...page.matchAll(BLOCKS)].map(([, name]) => name).sort(),
    Object.keys(contents).sort(),
  ];
  if (found.join() !== expected.join())
    throw new Error(`${file} has the blocks [${found}], and needs [${expected}]`);
  return page.replace(
    BLOCKS,
    (_, name: string) => `<!-- figures: ${name} -->\n${contents[name]}\n<!-- end -->`,
  );
}

function formatSection({ command, tables }: SectionResult): string {
  const notes = new Set(tables.flatMap((table) => table.match(/(?<=^- ).*/gm) ?? []));
  const bodies = tables.map((table) => table.match(/^\|.*/gm)!.join('\n'));
  return [`\`npm run bench -- ${command}\``, [...notes].join('\n'), ...bodies].join('\n\n');
}

function formatHeadlines(groups: HeadlineGroups): string {
  const rate = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 });
  const rows: Row[] = [
    ['Workload', 'Talus, ops/s', 'Peer', 'Peer, ops/s', 'Ratio'],
    ['---', '--:', '---', '--:', '--:'],
  ];
  for (const [group, headlines] of groups) {
    rows.push([`**${group}**`, '', '', '', '']);
    for (const one of headlines)
      rows.push([one.workload, rate(one.talusRate), one.peer, rate(one.peerRate), formatRatio(one)]);
  }
  return rows.map(formatRow).join('\n');
}
