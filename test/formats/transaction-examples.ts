/** Examples of everything that transactions log, store or send. The compiler requires one for each kind of command. */
import type { DistTxn } from '../../src/node/routing/dist-txn.js';
import { encodePayload } from '../../src/node/routing/payload.js';
import { encodeInternalCommand } from '../../src/slot/model/internal-command-codec.js';
import type {
  GrantControlCommand,
  TxnLogCommand,
  TxnReadCommand,
} from '../../src/slot/model/internal-commands.js';
import type { Argv } from '../../src/slot/model/state-machine.js';
import { type Changes, encodeChanges, encodePartRecord } from '../../src/slot/txn/part.js';
import { sumOf } from '../../src/util/lists.js';

type Command = GrantControlCommand | TxnReadCommand | TxnLogCommand;

const [a, b, incr] = [Buffer.from('a'), Buffer.from('b'), Buffer.from('incr')];
const [txnId, groupIds] = ['x.7/1/2', [3, 300]];
const CHANGES: Changes = {
  timeMs: 2 ** 41,
  clears: false,
  writeSet: Buffer.from('0101620000', 'hex'),
  effects: [{ key: a, commands: [[incr, a]] }],
  readKeys: ['c\xff'],
  internals: [
    ['functions', b],
    ['script/0', undefined],
  ],
  notices: [
    { key: a, eventClass: '$', event: 'incrby', writer: 'w' },
    { channel: a, payload: b, isSharded: false },
    { channel: a, payload: b, isSharded: true },
  ],
};
const tableIds = groupIds.map((_, at) => 200 * at);
const BY_KIND: { [K in Command['kind']]: Omit<Extract<Command, { kind: K }>, 'kind'>[] } = {
  grant: [true, false].map((isAlone) => ({
    txnId,
    startedAtMs: 2 ** 41,
    isAlone,
    countsKeys: !isAlone,
    heads: [a],
    keys: [b],
  })),
  release: [{ txnId }],
  track: [{ nodeId: 12, keys: [a, b] }],
  fetch: [{ txnId, heads: [a], keys: [b], pages: [a, b] }],
  fetchInternal: [{ txnId, name: 'functions' }],
  fetchNames: [
    { txnId, range: { from: 17, to: undefined, count: 3, isBackwards: false } },
    { txnId, range: { from: '17', to: 'z', count: 3, isBackwards: true } },
  ],
  checkWatch: [{ txnId, token: '7:1', keys: [a] }],
  snapshotNames: [{ txnId, pattern: a }],
  readNames: [{ txnId, cursor: b }],
  listParts: [{}],
  part: [{}, { tableIds }].map((tables) => ({ txnId, groupIds, changes: encodeChanges(CHANGES), ...tables })),
  resolve: [true, false].map((commits) => ({ txnId, commits })),
  inquire: [{ txnId }],
  forgetParts: [{ txnIds: [txnId, 'x.8'] }],
};

export const TXN_COMMANDS = Object.entries<object[]>(BY_KIND).flatMap(([kind, all]) =>
  all.map((fields) => ({ kind, ...fields }) as Command),
);

export function pipelineOf(unitSizes: readonly number[]): DistTxn {
  const length = sumOf(unitSizes, (size) => size);
  const commands = Array.from({ length }, () => ({ tableId: 1, argv: [incr, a] }));
  return { kind: 'distTxn', watched: [], commands, unitSizes };
}

/** Returns each example as the hexadecimal form of its arguments. */
export function encodeExamples(): Record<string, string[]> {
  const toHex = (argv: Argv): string => argv.map((arg) => arg.toString('hex')).join(' ');
  const { unitSizes: _, ...block } = pipelineOf([2]);
  const byKind = Map.groupBy(TXN_COMMANDS, ({ kind }) => kind);
  return {
    ...Object.fromEntries(
      [...byKind].map(([kind, all]) => [kind, all.map(encodeInternalCommand).map(toHex)]),
    ),
    'changes of a whole slot': [toHex([encodeChanges({ ...CHANGES, clears: true, readKeys: 'all' })])],
    'part: record': [toHex([encodePartRecord({ groupIds }, encodeChanges(CHANGES))])],
    'done: record': [toHex([encodePartRecord({ groupIds, tableIds })])],
    pipeline: encodePayload(pipelineOf([1, 2])).map(toHex),
    'single unit': encodePayload(block).map(toHex),
  };
}
