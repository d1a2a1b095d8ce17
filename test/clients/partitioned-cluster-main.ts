/**
 * Runs a cluster in `CLUSTER_DIRECTORY` behind peer proxies, until standard input closes. Prints the addresses of
 * the nodes, and isolates each node whose number it reads. The proxies need their own process, because client
 * libraries that block the event loop would otherwise partition all nodes.
 */
import { createInterface } from 'node:readline';
import { Cluster } from '../../jepsen-style/cluster.js';

const cluster = await Cluster.prepare({
  directory: process.env.CLUSTER_DIRECTORY!,
  nodes: 3,
  slots: 1,
  metadata: undefined,
  program: undefined,
  withPeerProxies: true,
});
try {
  await cluster.start();
  process.stdout.write(`${JSON.stringify(cluster.nodes)}\n`);
  for await (const line of createInterface({ input: process.stdin })) {
    cluster.isolate(Number(line));
    process.stdout.write('isolated\n');
  }
} finally {
  cluster.rejoin(true);
  await cluster.stop();
}
