/**
 * A cluster of three nodes, each in its own network namespace. The placement manager runs in the clients'
 * namespace. Nodes that are not on loopback require a cluster token, and protected mode is turned off because
 * the clients are remote.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { leadersBySlot } from './leaders.js';
import { Namespaces } from './namespaces.js';
import { NodeGroup } from './node-group.js';
import type { Address } from './resp-client.js';
import { eventually } from './wait.js';

const NODES = [1, 2, 3];
const PORT = 9221;
const CLUSTER_PORT = PORT + 100;
const PM_PORT = 9300;

export class NamespaceCluster {
  readonly network = Namespaces.create(NODES.length);
  readonly addresses: readonly Address[] = NODES.map((node) => ({
    host: this.network.hostOf(node),
    port: PORT,
  }));
  readonly clusterAddresses: readonly string[] = this.addresses.map(({ host }) => `${host}:${CLUSTER_PORT}`);
  private readonly group = new NodeGroup({ prefix: (node) => this.network.prefix(node) });

  /** `settings` are added to every node's configuration file. */
  static async start(
    slots: number,
    settings: Readonly<Record<string, string>> = {},
  ): Promise<NamespaceCluster> {
    const cluster = new NamespaceCluster(slots);
    await cluster.launch(settings).catch(async (error) => {
      await cluster.stop();
      throw error;
    });
    return cluster;
  }

  private constructor(private readonly slots: number) {}

  /** Reports whether the node knows a leader for every slot. */
  async knowsLeaders(node: number): Promise<boolean> {
    const leaders = await leadersBySlot(this.addresses[node - 1]!, this.slots).catch(() => [undefined]);
    return leaders.every((leader) => leader !== undefined);
  }

  async stop(): Promise<void> {
    await this.group.stop();
    this.network.remove();
  }

  private async launch(settings: Readonly<Record<string, string>>): Promise<void> {
    const { group, network } = this;
    const token = { 'cluster-token-file': join(group.directory, 'cluster-token') };
    writeFileSync(token['cluster-token-file'], 'a-token-of-the-test\n', { mode: 0o600 });
    const pm = { host: network.host, port: PM_PORT, 'default-table-slots': this.slots, ...token };
    group.start('pm-1', ['pm', '--config', group.writeConfig('pm-1', pm)]);
    for (const node of NODES) {
      const own = { name: `node-${node}`, ...this.addresses[node - 1]!, pm: `[${network.host}:${PM_PORT}]` };
      const file = group.writeConfig(node, { ...own, ...token, 'protected-mode': false, ...settings });
      group.start(node, ['node', '--config', file]);
    }
    for (const node of NODES)
      await eventually(`node-${node} knows all leaders`, () => this.knowsLeaders(node));
  }
}
