/**
 * Tests two PMs that share a three-member etcd while parts of the system fail. The PM leader is killed, then
 * paused and resumed. One etcd member fails, then all of them for two minutes. Finally etcd is restored from
 * an older backup.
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
import { freePorts } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { startTestNodes } from './grpc-harness.js';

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
    const pm = new PmProcess(await freePorts([0, 1]), temporaryDirectory(context), metadata);
    context.after(() => {
      pm.admin.close();
      return pm.kill();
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

  /** Kills the process, even if it is paused. */
  async kill(): Promise<void> {
    await this.child!.stop('SIGKILL');
  }

  async leads(): Promise<boolean> {
    const url = `http://127.0.0.1:${this.port + 1}/readyz`;
    return fetch(url, { signal: AbortSignal.timeout(1000) }).then(
      async (response) => (await response.text()).includes('this PM is the leader'),
      () => false,
    );
  }
}

async function assertEventually(what: string, condition: () => Promise<boolean>): Promise<void> {
  assert.ok(await waitUntil(condition, SETTLED_MS_MAX), what);
}

/** Waits until exactly one PM leads, and returns it. */
async function leaderOf(pms: readonly PmProcess[]): Promise<PmProcess> {
  let leader: PmProcess | undefined;
  await assertEventually('one PM leads', async () => {
    const leading = await Promise.all(pms.map((pm) => pm.leads()));
    leader = pms[leading.indexOf(true)];
    return leading.filter(Boolean).length === 1;
  });
  return leader!;
}

/**
 * Creates a table with retries. ALREADY_EXISTS means that an earlier attempt succeeded but its reply was
 * lost.
 */
async function createTable(pm: PmProcess, name: string): Promise<void> {
  await assertEventually(`table ${name}`, () =>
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

test('PMs on etcd survive the failure of each component, and make no changes after a restore from a stale backup', async (context) => {
  const etcd = await startEtcdCluster(context, 3);
  const metadata = `etcd://${etcd.map(({ address }) => address).join()}/trouble`;
  const pms = [await PmProcess.start(context, metadata), await PmProcess.start(context, metadata)];
  const first = await leaderOf(pms);
  const second = pms.find((pm) => pm !== first)!;
  const nodes = startTestNodes(context, ['a', 'b', 'c'], { pms: pms.map(({ address }) => address) });
  await assertEventually('table default', async () =>
    nodes.every(({ topology }) => topology?.tables.length === 1),
  );

  first.signal('SIGKILL');
  await assertEventually('the other leads', () => second.leads());
  await createTable(second, 'after-a-kill');
  first.start();
  await assertEventually('the restarted PM follows and forwards calls', async () =>
    (await first.admin.listTables().catch(() => [])).some(({ name }) => name === 'after-a-kill'),
  );

  second.signal('SIGSTOP');
  await assertEventually('the other leads', () => first.leads());
  await createTable(first, 'while-one-sleeps');
  await sleep(PAUSE_MS);
  second.signal('SIGCONT');
  assert.equal(await leaderOf(pms), first, 'the resumed PM is no longer the leader');
  await createTable(second, 'after-waking');

  await etcd[0]!.kill();
  await createTable(first, 'on-two-of-three');
  await etcd[0]!.start();

  const names = (await (await leaderOf(pms)).admin.listTables()).map(({ name }) => name);
  await restart(etcd, async () => {
    await sleep(OUTAGE_MS);
    assert.deepEqual(
      (await first.admin.listTables()).map(({ name }) => name),
      names,
      'reads continue',
    );
    await assert.rejects(first.admin.createTable({ name: 'lost' }), /nothing was changed|outcome unknown/);
  });
  await createTable(await leaderOf(pms), 'after-the-outage');

  const backup = (member: Etcd): string => join(member.directory, 'backup');
  const data = (member: Etcd): string => join(member.directory, 'etcd');
  await restart(etcd, () =>
    Promise.all(etcd.map((member) => cp(data(member), backup(member), { recursive: true }))),
  );
  await createTable(await leaderOf(pms), 'not-in-the-backup');
  await assertEventually('the nodes have the table', async () =>
    nodes.every(({ topology }) => topology!.tables.some(({ name }) => name === 'not-in-the-backup')),
  );
  await Promise.all(pms.map((pm) => pm.kill()));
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
  await assertEventually('PM has received node reports and rejects changes', () =>
    leader.admin.createTable({ name: 'too-late' }).then(
      () => assert.fail('IDs would be assigned twice'),
      (error: unknown) => /restored from an outdated backup/.test(String(error)),
    ),
  );
  assert.ok(
    nodes[0]!.topology!.tables.some(({ name }) => name === 'not-in-the-backup'),
    'the nodes keep the newer topology',
  );
});
