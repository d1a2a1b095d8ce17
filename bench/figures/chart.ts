/** Draws Talus' throughput relative to its peers. The scale is logarithmic, so half and twice have equal bars. */
import type { Headline } from '../report.js';
import { escapeXml } from '../svg.js';

export type HeadlineGroups = ReadonlyMap<string, readonly Headline[]>;

const WIDTH = 820;
const ROW = 22;
const X = { workload: 12, peer: 250, parity: 590 };
const BAR_MAX = 170;

export const formatRatio = ({ talusRate, peerRate, isPeerLimited }: Headline): string =>
  `${isPeerLimited ? '≤ ' : ''}${(talusRate / peerRate).toFixed(2)}x`;
const doublings = ({ talusRate, peerRate }: Headline): number => Math.log2(talusRate / peerRate);
const text = (x: number, content: string, style = ''): string =>
  `<text x="${x}"${style && ` ${style}`}>${escapeXml(content)}</text>`;

export function renderChart(groups: HeadlineGroups): string {
  const extent = [...groups.values()].flat().reduce((max, one) => Math.max(max, Math.abs(doublings(one))), 1);
  const rows = [
    text(X.workload, 'Throughput of Talus relative to each peer (logarithmic scale)') +
      text(X.parity - 8, 'slower', 'text-anchor="end"') +
      text(X.parity + 8, 'faster'),
    ...[...groups].flatMap(([group, headlines]) => [
      text(X.workload, group, 'font-weight="bold"'),
      ...headlines.map((one) => renderRow(one, extent)),
    ]),
  ];
  const height = (rows.length + 0.5) * ROW;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="12">`,
    '<title>Throughput of Talus relative to its peers</title>',
    `<rect width="${WIDTH}" height="${height}" fill="#ffffff"/>`,
    ...rows.map((row, at) => `<g transform="translate(0 ${(at + 1) * ROW})">${row}</g>`),
    `<path d="M${X.parity} 8V${height - 4}" stroke="#555555"/>`,
    '</svg>\n',
  ].join('\n');
}

function renderRow(headline: Headline, extent: number): string {
  const end = X.parity + Math.round((BAR_MAX * doublings(headline)) / extent);
  const isFaster = end >= X.parity;
  return [
    text(X.workload, headline.workload),
    text(X.peer, headline.peer, 'fill="#555555"'),
    `<path d="M${X.parity} -4H${end}" stroke-width="14" stroke="${isFaster ? '#1f6fb2' : '#c4561a'}"/>`,
    text(end + (isFaster ? 5 : -5), formatRatio(headline), isFaster ? '' : 'text-anchor="end"'),
  ].join('');
}
