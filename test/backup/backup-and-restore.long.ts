/**
 * Backs up a cluster during cross-slot transactions, and restores it elsewhere, both to the latest backup and
 * to a point in time.
 */
import assert from 'node:assert/strict';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'node:test';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { clientOf } from '../import-export/servers.js';
import { Bank, checkBank, withRestoredCluster } from './bank.js';

const WRITES_PER_SECOND = 500;
/** More members than fit in one record. */
const LARGE = Array.from({ length: 1000 }, (_, at) => `member-${at}`);

test('a backup taken under load is restored completely, with no partial transactions', async (context) => {
  const directory = temporaryDirectory(context);
  const backupPath = join(directory, 'backup');
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS });
  const token = join(cluster.dataDir, 'cluster-token');
  const backUp = async (): Promise<void> => {
    const args = ['--pm', cluster.pmAddress, '--cluster-token-file', token];
    const { code, stderr } = await runTalus('backup', backupPath, ...args);
    assert.equal(code, 0, stderr);
  };
  let first: readonly number[] = [];
  let last: readonly number[] = [];
  let momentMs = 0;
  let packs: string[] = [];
  try {
    const bank = await Bank.open(
      [1, 2, 3].map((node) => cluster.respPort(node)),
      WRITES_PER_SECOND,
    );
    const client = await clientOf(cluster.port);
    await sendWithRetries(client, realEnv, [
      ['SET', 'word', 'early'],
      ['HSET', 'hash', 'field', 'value'],
      ['SET', 'gone', 1],
    ]);
    first = bank.acknowledged;
    await backUp();
    packs = await readdir(join(backupPath, 'packs'));
    momentMs = Date.now();
    // The slots' clocks may differ slightly from the test's clock.
    await new Promise((resolve) => setTimeout(resolve, 100));
    await sendWithRetries(client, realEnv, [
      ['SET', 'word', 'late'],
      ['DEL', 'gone'],
    ]);
    await backUp();
    const talus = async (...args: readonly string[]): Promise<void> => {
      const { code, stderr } = await runTalus(
        ...args,
        '--pm',
        cluster.pmAddress,
        '--cluster-token-file',
        token,
      );
      assert.equal(code, 0, stderr);
    };
    await talus('table', 'create', 'events', '--by', 'range');
    await talus('table', 'slots', 'default', '20', '--wait');
    const events = await clientOf(cluster.port);
    await sendWithRetries(events, realEnv, [
      ['SELECT', 'events'],
      ['MSET', 'b', 1, 'x', 2],
      ['SADD', 'large', ...LARGE],
    ]);
    events.close();
    await talus('slot', 'split', 'events', '0', '--at', 'h', '--wait');
    last = bank.acknowledged;
    await backUp();
    await bank.close();
    client.close();
  } finally {
    await cluster.stop();
  }
  assert.deepEqual(await readdir(join(backupPath, 'packs')), packs, 'only the first backup takes snapshots');
  await withRestoredCluster(backupPath, join(directory, 'newest'), [], async (client) => {
    await checkBank(client, last);
    const [word, gone] = await sendWithRetries(client, realEnv, [
      ['GET', 'word'],
      ['EXISTS', 'gone'],
      ['HGET', 'hash', 'field'],
    ]);
    assert.deepEqual(
      [word, gone],
      [
        { kind: 'bulk', bytes: Buffer.from('late') },
        { kind: 'integer', value: 0 },
      ],
    );
    const [, names, members] = await sendWithRetries(client, realEnv, [
      ['SELECT', 'events'],
      ['KEYS', '*'],
      ['SCARD', 'large'],
    ]);
    assert.deepEqual(names, {
      kind: 'array',
      items: ['b', 'large', 'x'].map((name) => ({ kind: 'bulk', bytes: Buffer.from(name) })),
    });
    assert.deepEqual(members, { kind: 'integer', value: LARGE.length });
  });
  const to = ['--to', new Date(momentMs).toISOString()];
  await withRestoredCluster(backupPath, join(directory, 'moment'), to, async (client) => {
    await checkBank(client, first);
    const [word, gone] = await sendWithRetries(client, realEnv, [
      ['GET', 'word'],
      ['EXISTS', 'gone'],
    ]);
    assert.deepEqual(
      [word, gone],
      [
        { kind: 'bulk', bytes: Buffer.from('early') },
        { kind: 'integer', value: 1 },
      ],
    );
  });
  for (const pack of packs) {
    const bytes = await readFile(join(backupPath, 'packs', pack));
    bytes[bytes.length >> 1]! ^= 1;
    await writeFile(join(backupPath, 'packs', pack), bytes);
  }
  const corrupt = await runTalus('restore', backupPath, '--data-dir', join(directory, 'damaged'));
  assert.match(corrupt.stderr, /backup object .* is corrupt/);
  assert.deepEqual(await readdir(join(directory, 'damaged')).catch(() => []), []);
  const again = await runTalus('restore', backupPath, '--data-dir', directory);
  assert.match(again.stderr, /is not empty/);
  const early = await runTalus(
    'restore',
    backupPath,
    '--data-dir',
    join(directory, 'no'),
    '--to',
    '2020-01-01',
  );
  assert.match(early.stderr, /the earliest restorable time is/);
});
