/** The alerts for a firewall that blocks the port of the PM leader. */

import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { TcpProxy } from '../../testkit/tcp-proxy.js';
import { within } from '../../testkit/wait.js';
import { MonitoredCluster } from './monitored-cluster.js';

const skip = reasonMissing('prometheus');

test('a node that cannot connect to the PM leader is disconnected, not down', { skip }, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, {
    nodes: 3,
    pmSettings: { 'preferred-leader': 'node-1' },
  });
  const { prometheus, group } = cluster;
  // Node 1 listens on another loopback address, behind proxies at the address that it advertises.
  const host = '127.0.0.2';
  const ports = (['manager-port', 'manager-http-port', 'peer-port', 'http-port'] as const).map((name) =>
    cluster.port(1, name),
  );
  const proxies = await Promise.all(ports.map((port) => TcpProxy.to(port, { host, listenPort: port })));
  context.after(() => Promise.all(proxies.map((proxy) => proxy.close())));
  cluster.start(1, { host, 'advertise-host': '127.0.0.1' });
  for (const node of [2, 3]) cluster.start(node);
  await cluster.ready();
  await within(
    'node 1 to lead PM',
    async () => (await prometheus.values('talus_pm_leading'))[0] === 1,
    90_000,
    500,
  );
  await prometheus.expect('healthy');

  proxies[0]!.refuseNewConnections();
  await group.kill([3]);
  cluster.start(3);
  await prometheus.expect('manager port blocked');
});
