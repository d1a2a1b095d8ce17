/**
 * A cluster with the built-in PM. Each node is a process with its own configuration file, as it would be on
 * its own host. The first node initializes the cluster, and the others join through any live node.
 */
import { type NodeConfig, nodeConfigSchema } from '../../src/node/config/config.js';
import type { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { loadConfig } from '../../src/runtime/config.js';
import { runTalus, withAdmin } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';

/** Number of ports reserved for each node, starting at its RESP port. */
const PORTS = 10;

export class CarriedCluster extends NodeGroup {
  static async prepare(nodes: number): Promise<CarriedCluster> {
    return new CarriedCluster(await freePorts(Array.from({ length: nodes * PORTS }, (_, at) => at)));
  }

  private constructor(private readonly port: number) {
    super();
  }

  respPort(node: number): number {
    return this.port + (node - 1) * PORTS;
  }

  managerAddress(node: number): string {
    return `127.0.0.1:${this.respPort(node) + 4}`;
  }

  /** The node first contacts the manager of node `seed`. */
  configure(node: number, seed: number): NodeConfig {
    const port = this.respPort(node);
    const file = this.writeConfig(node, {
      ...{ name: `node-${node}`, machine: `machine-${node}`, 'drain-notice-ms': 0 },
      ...{ port, 'cluster-port': port + 1, 'peer-port': port + 2, 'http-port': port + 3 },
      ...{ manager: true, 'manager-port': port + 4, pm: `[${this.managerAddress(seed)}]` },
    });
    return loadConfig(nodeConfigSchema, { file });
  }

  join(node: number, seed: number): void {
    this.configure(node, seed);
    this.start(node, ['node', '--config', this.configFile(node)]);
  }

  /** Calls the manager of this node, and no other. */
  admin<Reply>(node: number, call: (client: AdminClient) => Promise<Reply>): Promise<Reply> {
    return withAdmin(this.managerAddress(node), call);
  }

  override talus(node: number, ...words: readonly string[]): Promise<Outcome> {
    return runTalus(...words, '--pm', this.managerAddress(node));
  }
}
