/** The protection that a restored table gets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { targetSettings } from '../../src/backup/restore/target-settings.js';
import type { TableInfo, UserInfo } from '../../src/cluster/topology.js';

function table(name: string, passwordHash?: string): TableInfo {
  const identity = name === 'default' ? ({ tableId: 0, sharesPassword: true } as const) : { tableId: 20 };
  return {
    ...identity,
    name,
    slots: 1,
    replicas: 3,
    mode: 'quorum',
    groups: [],
    ...(passwordHash && { passwordHash }),
  };
}

const [SAME, OTHER, OPEN] = [table('default', 'main'), table('default', 'other'), table('default')];
const [OWN, SHARED, DATABASE] = [table('orders', 'own'), table('orders'), table('3', 'main')];

type Case = readonly [
  title: string,
  original: TableInfo,
  name: string,
  tables: TableInfo[],
  expected: string | undefined | RegExp,
  users?: UserInfo[],
];

const CASES: readonly Case[] = [
  ['its own password is copied', OWN, 'old', [OTHER], 'own'],
  ['a shared password stays shared', SHARED, 'old', [SAME], undefined],
  ['a shared password is copied into another cluster', SHARED, 'old', [OPEN], 'main'],
  ['an open default table gets the password', SAME, 'default', [OPEN], 'main'],
  ['a database keeps the same default password', DATABASE, '4', [SAME], undefined],
  ['another default password is not replaced', SAME, 'default', [OTHER], /set separately/],
  ['the password of an empty table is not replaced', OWN, 'old', [SAME, table('old', 'x')], /set separately/],
  ['an open database is refused', DATABASE, '3', [OPEN], /has no password/],
  ['a private table does not become a database', OWN, 'default', [OPEN], /password of its own/],
  [
    'no ACL user gains access',
    DATABASE,
    '4',
    [SAME],
    /ACL user bob/,
    [{ name: 'bob', rules: '', tables: ['4'] }],
  ],
  [
    'the default user keeps its rules',
    SAME,
    'old',
    [OTHER],
    /ACL rules/,
    [{ name: 'default', rules: 'off' }],
  ],
];

for (const [title, original, name, tables, expected, users = []] of CASES)
  test(`restoring a table: ${title}`, () => {
    const topology = { clusterId: 'c', epoch: 1, nodes: [], tables, users };
    const choose = (usesTargetAccess: boolean) =>
      targetSettings(original, topology, { name, sharedPassword: SAME, usesTargetAccess }).passwordHash;
    if (expected instanceof RegExp) assert.throws(() => choose(false), expected);
    else assert.equal(choose(false), expected);
    assert.equal(choose(true), undefined);
  });

test('an existing table must have the mode and partitioning of the original', () => {
  const topology = { clusterId: 'c', epoch: 1, nodes: [], tables: [OPEN] };
  for (const change of [{ mode: 'async' }, { by: 'range' }] as const)
    assert.throws(
      () => targetSettings({ ...OPEN, ...change }, topology, { name: 'default', sharedPassword: OPEN }),
      /but the original is/,
    );
});
