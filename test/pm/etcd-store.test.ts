/** Tests the etcd store against a real etcd: the store contract, and outages of etcd. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Catalog } from '../../src/pm/catalog.js';
import { LEADER_KEY, type StoreCompare, StoreError } from '../../src/pm/store.js';
import { EtcdStore } from '../../src/pm/stores/etcd.js';
import { parseEtcdUrl } from '../../src/pm/stores/open.js';
import { reasonMissing } from '../../testkit/debian.js';
import { type Etcd, startEtcd } from '../../testkit/etcd.js';
import { realEnv } from '../../testkit/real-env.js';
import { TcpProxy } from '../../testkit/tcp-proxy.js';
import { eventually } from '../../testkit/wait.js';
import { storeContract } from './store-contract.js';

const skip = reasonMissing('etcd-server');

// Connections to etcd must ignore the HTTP proxy. All tests below would fail if they used it.
process.env.http_proxy = 'http://127.0.0.1:1';

const LEASE_SECONDS = 2;
let prefixes = 0;

function connect(context: TestContext, etcd: Pick<Etcd, 'address'>, prefix: string): EtcdStore {
  const options = {
    hosts: [`http://${etcd.address}`],
    prefix,
    env: realEnv,
    callTimeoutMs: 1000,
    leaseSeconds: LEASE_SECONDS,
  };
  const store = new EtcdStore(options);
  context.after(() => store.close());
  return store;
}

test('etcd store', { skip }, async (outer) => {
  const etcd = await startEtcd(outer);
  const subtests: Promise<void>[] = [];
  const run = (name: string, body: (context: TestContext) => Promise<void>): void => {
    subtests.push(outer.test(name, body));
  };
  storeContract(
    'etcd store',
    async (context) => {
      const prefix = `/contract-${++prefixes}/`;
      return [connect(context, etcd, prefix), connect(context, etcd, prefix)];
    },
    run,
  );

  run('one of two candidates is elected, and the other takes over when it resigns', async (context) => {
    const elected: string[] = [];
    const startCampaign = (name: string) =>
      connect(context, etcd, '/election/').campaign(name, {
        onElected: () => elected.push(name),
        onLost: () => {},
        onLeader: () => {},
      });
    const first = startCampaign('one:1');
    await eventually('one elected', () => elected.length === 1);
    const second = startCampaign('two:2');
    await first.resign();
    await eventually('two elected', () => elected.length === 2);
    await second.resign();
    assert.deepEqual(elected, ['one:1', 'two:2']);
  });

  run(
    'calls fail and leadership is lost while etcd is down, and the watch and leadership resume when it returns',
    async (context) => {
      const store = connect(context, etcd, '/outage/');
      const events: string[] = [];
      const values = new Map<string, string>();
      store.watch('k', {
        onSnapshot: (view) => {
          for (const record of view.records) values.set(record.key, record.value);
        },
        onChanges: (changes) => {
          for (const change of changes)
            if (change.kind === 'put') values.set(change.record.key, change.record.value);
        },
      });
      const campaign = store.campaign('me:1', {
        onElected: () => events.push('elected'),
        onLost: () => events.push('lost'),
        onLeader: () => {},
      });
      await eventually('elected', () => events.length === 1);
      await store.txn([], [{ kind: 'put', key: 'k', value: 'before' }]);
      await eventually('watched', () => values.get('k') === 'before');
      await etcd.kill();
      await assert.rejects(store.txn([], [{ kind: 'put', key: 'k', value: 'lost?' }]), StoreError);
      await eventually('leadership lost', () => events.at(-1) === 'lost');
      await etcd.start();
      const other = connect(context, etcd, '/outage/');
      await other.txn([], [{ kind: 'put', key: 'k', value: 'after' }]);
      await eventually('watch resumed', () => values.get('k') === 'after');
      await eventually('elected again', () => events.at(-1) === 'elected');
      await campaign.resign();
    },
  );
  run('the leader keeps its leadership after a connection reset', async (context) => {
    const proxy = await TcpProxy.to(Number(etcd.address.split(':')[1]));
    const store = connect(context, { address: `127.0.0.1:${proxy.port}` }, '/reset/');
    context.after(() => proxy.close());
    const events: string[] = [];
    let fence: StoreCompare | undefined;
    const campaign = store.campaign('me:1', {
      onElected: (won) => {
        fence = won;
        events.push('elected');
      },
      onLost: (reason) => events.push(`lost: ${reason}`),
      onLeader: () => {},
    });
    store.watch('a', { onSnapshot: () => {}, onChanges: () => {} });
    await eventually('elected', () => fence);
    proxy.cut();
    // Wait longer than it takes etcd to expire the lease of a silent leader.
    await sleep(2 * LEASE_SECONDS * 1000);
    assert.equal((await store.txn([fence!], [{ kind: 'put', key: 'a', value: 'b' }])).kind, 'committed');
    assert.deepEqual(events, ['elected']);
    await campaign.resign();
  });

  run(
    'a listing larger than one gRPC message is returned completely, at a single revision',
    async (context) => {
      const store = connect(context, etcd, '/large/');
      const keys = Array.from({ length: 70 }, (_, at) => `r${String(at).padStart(2, '0')}`);
      for (const [at, key] of keys.entries())
        await store.txn([], [{ kind: 'put', key, value: 'x'.repeat(at % 10 === 0 ? 1_000_000 : 10) }]);
      const { records, revision } = await store.list('r');
      assert.deepEqual(
        records.map(({ key }) => key),
        keys,
      );
      assert.ok(revision >= Math.max(...records.map((record) => record.revision)));
    },
  );
  await Promise.all(subtests);
});

test('when etcd is out of space, the error says that nothing was changed and what to do', {
  skip,
}, async (context) => {
  const etcd = await startEtcd(context, { 'quota-backend-bytes': '4000000' });
  const store = connect(context, etcd, '/full/');
  const fence = { key: LEADER_KEY, revision: 0 };
  const catalog = new Catalog({ store, env: realEnv, fence: () => fence, onState: () => {} });
  context.after(() => catalog.close());
  await catalog.initialize();
  const fill = async (): Promise<void> => {
    for (let at = 0; at < 20; at++)
      await store.txn([], [{ kind: 'put', key: `f${at}`, value: 'x'.repeat(1_000_000) }]);
  };
  await assert.rejects(fill(), (error) => error instanceof StoreError && error.isRejection);
  await assert.rejects(
    catalog.commit(() => ({ cluster: { nextNodeId: 5 } })),
    /nothing was changed: etcd: the storage quota is exceeded .*etcdctl alarm disarm/,
  );
});

test('an unreachable etcd is reported with its address until it returns', { skip }, async (context) => {
  const etcd = await startEtcd(context);
  const store = connect(context, etcd, '/away/');
  store.watch('', { onSnapshot: () => {}, onChanges: () => {} });
  await store.get('x');
  assert.equal(store.unavailableReason, undefined);
  await etcd.kill();
  await eventually(
    'etcd is reported as unavailable',
    () => store.unavailableReason === `etcd at ${etcd.address} is not responding`,
  );
  await etcd.start();
  await eventually('etcd is available again', () => store.unavailableReason === undefined);
});

test('an etcd URL is parsed into hosts and a prefix, which has a default', () => {
  assert.deepEqual(parseEtcdUrl('etcd://a:1,b:2/x/y/'), {
    hosts: ['http://a:1', 'http://b:2'],
    prefix: '/x/y/',
  });
  assert.deepEqual(parseEtcdUrl('etcds://a:1'), { hosts: ['https://a:1'], prefix: '/talus/' });
});

test('an IP address in an etcd URL is rejected only with TLS', () => {
  for (const hosts of ['127.0.0.1:1', 'a:1,127.0.0.1', '[::1]:1'])
    assert.throws(() => parseEtcdUrl(`etcds://${hosts}/x`), /use a host name/);
  assert.deepEqual(parseEtcdUrl('etcd://127.0.0.1:1').hosts, ['http://127.0.0.1:1']);
});
