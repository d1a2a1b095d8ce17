/** Restores the backups that each released version writes, and continues them with this build. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import test from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import { replyText } from '../../src/import-export/client/reply-accessors.js';
import { TALUS, talusOutput } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { realEnv } from '../../testkit/real-env.js';
import {
  buildReleased,
  FIFTH_RELEASE,
  FOURTH_RELEASE,
  NO_RELEASES,
  PREVIOUS_RELEASE,
  SECOND_RELEASE,
  THIRD_RELEASE,
} from '../../testkit/released-build.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { startUpgraded } from '../cluster/rolling-upgrade.js';
import { Bank, checkBank, withRestoredCluster } from './bank.js';

for (const release of [SECOND_RELEASE, THIRD_RELEASE, FOURTH_RELEASE, FIFTH_RELEASE])
  test(`the backups of ${release} restore, even those before a change of layout`, async (context) => {
    const build = buildReleased(release);
    if (build === undefined) return context.skip(NO_RELEASES);
    const { program } = build;
    const cluster = await TalusCluster.start({ nodes: 1, args: SEVERAL_SLOTS, program });
    let cleanUp = async (): Promise<void> => {};
    context.after(() =>
      cleanUp()
        .finally(() => cluster.stop())
        .finally(build.remove),
    );
    const location = temporaryDirectory(context);
    const admin = async (talus: string, ...args: string[]): Promise<string> => {
      const access = [
        '--pm',
        cluster.pmAddress,
        '--cluster-token-file',
        join(cluster.dataDir, 'cluster-token'),
      ];
      const { code, stdout, stderr } = await run(process.execPath, [talus, ...args, ...access]);
      assert.equal(code, 0, stderr);
      return stdout;
    };
    const backUp = async (talus: string, ...args: string[]) =>
      /20\S+Z/.exec(await admin(talus, 'backup', location, ...args))![0];
    const check = (args: string[], acknowledged: readonly number[], table: string, word: string) =>
      withRestoredCluster(location, temporaryDirectory(context), args, async (client) => {
        await checkBank(client, acknowledged);
        const replies = await sendWithRetries(client, realEnv, [
          ['SELECT', table],
          ['GET', 'word'],
        ]);
        assert.equal(replyText(replies[1]), word);
      });
    const write = async (table: string, word: string): Promise<void> => {
      const writer = await cluster.connect();
      await writer.query('SELECT', table);
      await writer.query('SET', 'word', word).finally(() => writer.close());
    };
    await admin(program, 'table', 'create', 'orders', '--slots', '12');
    let bank = await Bank.open([cluster.port], 2000);
    cleanUp = () => bank.close();
    await sleep(1000);
    await write('orders', 'first');
    const early = bank.acknowledged;
    const first = await backUp(program);
    await write('orders', 'second');
    await sleep(400);
    const between = new Date(Date.now() - 200).toISOString();
    await write('orders', 'third');
    await backUp(program);
    await write('default', 'fourth');
    await admin(program, 'table', 'drop', 'orders', '--yes');
    await admin(program, 'table', 'create', 'users');
    const hidden = await backUp(program);
    // `--tables` does not work in the second release.
    await backUp(program, ...(release === SECOND_RELEASE ? [] : ['--tables', 'users']));
    await check([], early, 'default', 'fourth');
    // Only the previous release runs together with this build, as during a rolling upgrade.
    if (release !== PREVIOUS_RELEASE) {
      await bank.close();
      assert.deepEqual(await cluster.halt(), []);
      await startUpgraded(cluster, cluster.names);
      bank = await Bank.open([cluster.port], 2000);
    }
    await backUp(TALUS);
    await admin(release === PREVIOUS_RELEASE ? program : TALUS, 'slot', 'split', 'default', '0', '--wait');
    await write('default', 'fifth');
    const late = bank.acknowledged;
    await backUp(TALUS);
    await bank.close();
    const { backups, tables } = JSON.parse(await talusOutput('backup', 'list', location, '--json'));
    assert.deepEqual([backups.length, tables.flatMap(({ gaps }: { gaps: [] }) => gaps)], [6, []]);
    await check(['--to', first], early, 'orders', 'first');
    await check(['--to', between], early, 'orders', 'second');
    await check(['--backup', backups[1].name], early, 'orders', 'third');
    await check(['--to', hidden], early, 'default', 'fourth');
    await check([], late, 'default', 'fifth');
    assert.match(
      await talusOutput('backup', 'verify', location, '--all', '--tables', 'orders'),
      /restored 1 key /,
    );
  });
