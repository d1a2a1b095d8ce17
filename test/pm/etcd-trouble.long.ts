/**
 * Two PMs that share metadata in an etcd of three members, and what operators see while parts of it die: who leads is killed, or stands still and
 * wakes; one member of etcd is lost, then all of them for two minutes; and etcd comes back from an older backup.
 */
import assert from 'node:assert/strict';
import { cp, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type AdminClient, AdminError } from '../../src/rpc/admin/admin-client.js';
import { adminClient, spawnTalus } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { type Etcd, startEtcdCluster } from '../../testkit/etcd.js';
import { freePort } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { startTestNodes } from './cluster.js';

const SETTLED_MS_MAX = 60_000;
const PAUSE_MS = 12_000;
const OUTAGE_MS = 120_000;

class PmProcess {
  readonly admin: AdminClient;
  private child: Child | undefined;

  private constructor(
    private readonly port: number,
    private readonly directory: string,
    private readonly metadata: string,
  ) {
    this.admin = adminClient(this.address);
  }

  static async start(context: TestContext, metadata: string): Promise<PmProcess> {
    const pm = new PmProcess(await freePort(), temporaryDirectory(context), metadata);
    context.after(() => {
      pm.admin.close();
      return pm.end();
    });
    pm.start();
    return pm;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  start(): void {
    const settings = ['--port', `${this.port}`, '--data-dir', this.directory, '--metadata', this.metadata];
    this.child = spawnTalus('pm', ...settings);
  }

  signal(name: NodeJS.Signals): void {
    this.child!.signal(name);
  }

  /** At once, whatever state it is in. */
  async end(): Promise<void> {
    await this.child!.stop('SIGKILL');
  }

  async leads(): Promise<boolean> {
    const url = `http://127.0.0.1:${this.port + 1}/readyz`;
    return fetch(url, { signal: AbortSignal.timeout(1000) }).then(
      async (response) => (await response.text()).includes('became PM leader'),
      () => false,
    );
  }
}

async function soon(what: string, condition: () => Promise<boolean>): Promise<void> {
  assert.ok(await waitUntil(condition, SETTLED_MS_MAX), what);
}

/** Exactly one of them. */
async function leaderOf(pms: readonly PmProcess[]): Promise<PmProcess> {
  let leader: PmProcess | undefined;
  await soon('one PM leads', async () => {
    const leading = await Promise.all(pms.map((pm) => pm.leads()));
    leader = pms[leading.indexOf(true)];
    return leading.filter(Boolean).length === 1;
  });
  return leader!;
}

/** Asked again where it was not done: a table that is there already was made by an attempt whose answer got lost. */
async function makeTable(pm: PmProcess, name: string): Promise<void> {
  await soon(`table ${name}`, () =>
    pm.admin.createTable({ name, slots: 1 }).then(
      () => true,
      (error: unknown) => error instanceof AdminError && error.code === 'ALREADY_EXISTS',
    ),
  );
}

async function restart(etcd: readonly Etcd[], between: () => Promise<unknown>): Promise<void> {
  await Promise.all(etcd.map((member) => member.kill()));
  await between();
  await Promise.all(etcd.map((member) => member.start()));
}

test('PMs on etcd outlive the death of each part, and a backup that is too old changes nothing', async (context) => {
  const etcd = await startEtcdCluster(context, 3);
  const metadata = `etcd://${etcd.map(({ address }) => address).join()}/trouble`;
  const pms = [await PmProcess.start(context, metadata), await PmProcess.start(context, metadata)];
  const first = await leaderOf(pms);
  const second = pms.find((pm) => pm !== first)!;
  const nodes = startTestNodes(context, ['a', 'b', 'c'], { pms: pms.map(({ address }) => address) });
  await soon('table default', async () => nodes.every(({ topology }) => topology?.tables.length === 1));

  first.signal('SIGKILL');
  await soon('the other leads', () => second.leads());
  await makeTable(second, 'after-a-kill');
  first.start();
  await soon('it follows, and passes calls on', async () =>
    (await first.admin.listTables().catch(() => [])).some(({ name }) => name === 'after-a-kill'),
  );

  second.signal('SIGSTOP');
  await soon('the other leads', () => first.leads());
  await makeTable(first, 'while-one-sleeps');
  await sleep(PAUSE_MS);
  second.signal('SIGCONT');
  assert.equal(await leaderOf(pms), first, 'who wakes leads no more');
  await makeTable(second, 'after-waking');

  await etcd[0]!.kill();
  await makeTable(first, 'on-two-of-three');
  await etcd[0]!.start();

  const names = (await (await leaderOf(pms)).admin.listTables()).map(({ name }) => name);
  await restart(etcd, async () => {
    await sleep(OUTAGE_MS);
    assert.deepEqual(
      (await first.admin.listTables()).map(({ name }) => name),
      names,
      'reads go on',
    );
    await assert.rejects(first.admin.createTable({ name: 'lost' }), /nothing was changed|outcome unknown/);
  });
  await makeTable(await leaderOf(pms), 'after-the-outage');

  const backup = (member: Etcd): string => join(member.directory, 'backup');
  const data = (member: Etcd): string => join(member.directory, 'etcd');
  await restart(etcd, () =>
    Promise.all(etcd.map((member) => cp(data(member), backup(member), { recursive: true }))),
  );
  await makeTable(await leaderOf(pms), 'not-in-the-backup');
  await soon('nodes know it', async () =>
    nodes.every(({ topology }) => topology!.tables.some(({ name }) => name === 'not-in-the-backup')),
  );
  await Promise.all(pms.map((pm) => pm.end()));
  await restart(etcd, () =>
    Promise.all(
      etcd.map(async (member) => {
        await rm(data(member), { recursive: true });
        await rename(backup(member), data(member));
      }),
    ),
  );
  for (const pm of pms) pm.start();
  const leader = await leaderOf(pms);
  await soon('it has heard of its nodes, and refuses', () =>
    leader.admin.createTable({ name: 'too-late' }).then(
      () => assert.fail('ids would be given twice'),
      (error: unknown) => /restored from an outdated backup/.test(String(error)),
    ),
  );
  assert.ok(
    nodes[0]!.topology!.tables.some(({ name }) => name === 'not-in-the-backup'),
    'nodes keep the newer',
  );
});
