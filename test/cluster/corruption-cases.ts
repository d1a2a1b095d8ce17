/** The corruption test cases. Each describes how a file is corrupted and which message the node must log. */
import { cutAt, flipAt, type Harm, remove, zeroPageAt } from './corrupt-cluster.js';

const SEGMENT = /\.seg$/;
const binlogMessage = /binlog\/\d+\.seg at offset \d+[^\n]*the binlog is corrupt/;
const engineMessage = (file: string): RegExp =>
  new RegExp(`engine/${file}[^\\n]*the storage engine is corrupt`);

export const BINLOG_CASES: readonly Harm[] = [
  {
    what: "a bit flipped in a binlog segment's middle",
    directory: 'binlog',
    file: SEGMENT,
    which: 'middle',
    how: flipAt(0.5),
    said: binlogMessage,
  },
  {
    what: "a bit flipped in a binlog segment's header",
    directory: 'binlog',
    file: SEGMENT,
    which: 'middle',
    how: flipAt(0.0001),
    said: binlogMessage,
  },
  {
    what: "a bit flipped in the newest segment's middle",
    directory: 'binlog',
    file: SEGMENT,
    which: 'last',
    how: flipAt(0.5),
    said: binlogMessage,
  },
  {
    what: 'a zeroed page in a binlog segment',
    directory: 'binlog',
    file: SEGMENT,
    which: 'middle',
    how: zeroPageAt(0.5),
    said: binlogMessage,
  },
  {
    what: 'a truncated binlog segment',
    directory: 'binlog',
    file: SEGMENT,
    which: 'middle',
    how: cutAt(0.5),
    said: binlogMessage,
  },
  {
    what: 'the oldest binlog segment missing',
    directory: 'binlog',
    file: SEGMENT,
    which: 'first',
    how: remove,
    said: binlogMessage,
  },
  {
    what: 'a binlog segment missing in the middle',
    directory: 'binlog',
    file: SEGMENT,
    which: 'middle',
    how: remove,
    said: binlogMessage,
  },
  {
    what: 'the newest binlog segment missing',
    directory: 'binlog',
    file: SEGMENT,
    which: 'last',
    how: remove,
    said: binlogMessage,
  },
];

export const ENGINE_CASES: readonly Harm[] = [
  {
    what: "a bit flipped in the engine's log",
    directory: 'engine',
    file: /\.log$/,
    how: flipAt(0.4),
    said: engineMessage('\\d+\\.log'),
  },
  {
    what: "a zeroed page in the engine's log",
    directory: 'engine',
    file: /\.log$/,
    how: zeroPageAt(0.4),
    said: engineMessage('\\d+\\.log'),
  },
  {
    what: "the engine's log missing",
    directory: 'engine',
    file: /\.log$/,
    how: remove,
    said: engineMessage('\\d+\\.log'),
  },
  {
    what: 'a bit flipped in a table of the engine',
    directory: 'engine',
    file: /\.ldb$/,
    how: flipAt(0.3),
    said: engineMessage('\\d+\\.ldb'),
  },
  {
    what: 'a zeroed page in a table of the engine',
    directory: 'engine',
    file: /\.ldb$/,
    how: zeroPageAt(0.3),
    said: engineMessage('\\d+\\.ldb'),
  },
  {
    what: 'a truncated table of the engine',
    directory: 'engine',
    file: /\.ldb$/,
    how: cutAt(0.5),
    said: engineMessage('\\d+\\.ldb'),
  },
  {
    what: 'a table of the engine missing',
    directory: 'engine',
    file: /\.ldb$/,
    how: remove,
    said: engineMessage('\\d+\\.ldb'),
  },
  {
    what: "a bit flipped in the engine's manifest",
    directory: 'engine',
    file: /^MANIFEST/,
    how: flipAt(0.3),
    said: engineMessage('MANIFEST-\\d+'),
  },
  {
    what: 'a truncated engine manifest',
    directory: 'engine',
    file: /^MANIFEST/,
    how: cutAt(0.3),
    said: engineMessage('\\S+'),
  },
  {
    what: "the engine's manifest missing",
    directory: 'engine',
    file: /^MANIFEST/,
    how: remove,
    said: engineMessage('MANIFEST-\\d+'),
  },
  {
    what: 'a bit flipped in CURRENT',
    directory: 'engine',
    file: /^CURRENT$/,
    how: flipAt(0.5),
    said: engineMessage('\\S+'),
  },
  {
    what: 'CURRENT missing',
    directory: 'engine',
    file: /^CURRENT$/,
    how: remove,
    said: engineMessage('CURRENT'),
  },
];

export const VALUE_LOG_CASES: readonly Harm[] = (
  [
    ['a bit flipped in a value log file', flipAt(0.3)],
    ['a truncated value log file', cutAt(0.5)],
    ['a value log file missing', remove],
  ] as const
).map(([what, how]) => ({
  what,
  directory: 'engine/values',
  file: /\.vlog$/,
  which: 'first',
  how,
  said: /engine\/values\/\d+\.vlog[^\n]*a value log file is corrupt/,
}));
