/**
 * A virtual network for nodes, in which packets can be dropped silently, without a reset or an ICMP error.
 *
 * The network is built from Linux network namespaces. This process must be started in a new one (`unshare
 * --net`), which holds the bridge and the clients. Each node gets its own namespace, attached to the bridge
 * by a veth pair. Nothing remains once the processes have exited and the namespace names are deleted.
 * Requires root and iproute2, and nftables to drop packets.
 */
import { spawnSync } from 'node:child_process';
import { runSync } from './child.js';
import { reasonMissing } from './debian.js';

const BRIDGE = 'talus-bridge';
const CLIENTS_HOST = 254;
const TABLE = 'talus_cut';

/**
 * Returns the reason why this network cannot be created here, or undefined if it can. With `needsPacketDrop`,
 * nftables is checked too.
 */
export function reasonNoNamespaces(needsPacketDrop = true): string | undefined {
  if (process.getuid?.() !== 0) return 'network namespaces require root. Run the tests as root.';
  const missing = needsPacketDrop ? reasonMissing('iproute2', 'nftables') : reasonMissing('iproute2');
  if (missing !== undefined) return missing;
  const probeCommands = [
    'ip link add trial0 type bridge',
    'ip link add trial1 type veth peer name trial2',
    ...(needsPacketDrop ? ['nft add table inet trial'] : []),
  ];
  const { status, stderr } = spawnSync('unshare', ['--net', 'sh', '-c', probeCommands.join(' && ')], {
    encoding: 'utf8',
  });
  return status === 0 ? undefined : `the kernel rejected the setup: ${stderr.trim().split('\n').at(-1)}`;
}

export class Namespaces {
  /** The address of the clients, and of anything else in this process's namespace. */
  readonly host: string;

  /** Creates the network. `network` is the first three octets of all addresses. */
  static create(nodes: number, network = '10.77.0'): Namespaces {
    const namespaces = new Namespaces(nodes, network);
    try {
      namespaces.build();
    } catch (error) {
      namespaces.remove();
      throw error;
    }
    return namespaces;
  }

  private constructor(
    private readonly nodes: number,
    private readonly network: string,
  ) {
    this.host = `${network}.${CLIENTS_HOST}`;
  }

  hostOf(node: number): string {
    return `${this.network}.${node}`;
  }

  /** Returns the command prefix that runs a command in the node's namespace. */
  prefix(node: number): readonly string[] {
    return ['ip', 'netns', 'exec', this.nameOf(node)];
  }

  /** Partitions the node from all other nodes. Each side drops the packets that arrive from the other. */
  partition(node: number): void {
    for (const other of this.others(node)) {
      this.drop(node, other);
      this.drop(other, node);
    }
  }

  /** Permanently takes the node's link down in both directions. */
  unplug(node: number): void {
    runSync('ip', ['link', 'set', `talus-leg-${node}`, 'down']);
  }

  heal(): void {
    for (let node = 1; node <= this.nodes; node++) {
      spawnSync('ip', ['netns', 'exec', this.nameOf(node), 'nft', 'delete', 'table', 'inet', TABLE]);
    }
  }

  remove(): void {
    for (let node = 1; node <= this.nodes; node++) spawnSync('ip', ['netns', 'delete', this.nameOf(node)]);
    spawnSync('ip', ['link', 'delete', BRIDGE]);
  }

  private build(): void {
    runSync('ip', ['link', 'set', 'lo', 'up']);
    runSync('ip', ['link', 'add', BRIDGE, 'type', 'bridge']);
    runSync('ip', ['address', 'add', `${this.host}/24`, 'dev', BRIDGE]);
    runSync('ip', ['link', 'set', BRIDGE, 'up']);
    for (let node = 1; node <= this.nodes; node++) this.addNode(node);
  }

  private addNode(node: number): void {
    const name = this.nameOf(node);
    const veth = `talus-leg-${node}`;
    runSync('ip', ['netns', 'add', name]);
    runSync('ip', ['link', 'add', veth, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name]);
    runSync('ip', ['link', 'set', veth, 'master', BRIDGE, 'up']);
    this.runInNamespace(node, 'ip', 'address', 'add', `${this.hostOf(node)}/24`, 'dev', 'eth0');
    this.runInNamespace(node, 'ip', 'link', 'set', 'eth0', 'up');
    this.runInNamespace(node, 'ip', 'link', 'set', 'lo', 'up');
  }

  /** Drops packets on ingress, because the sender's kernel would report a drop on egress to the process. */
  private drop(at: number, from: number): void {
    const rules = [
      `table inet ${TABLE} {`,
      '  chain input { type filter hook input priority 0; policy accept; }',
      '}',
      `add rule inet ${TABLE} input ip saddr ${this.hostOf(from)} drop`,
    ];
    this.runInNamespace(at, 'nft', rules.join('\n'));
  }

  private others(node: number): number[] {
    return Array.from({ length: this.nodes }, (_, at) => at + 1).filter((other) => other !== node);
  }

  private runInNamespace(node: number, ...command: readonly string[]): void {
    runSync('ip', [...this.prefix(node).slice(1), ...command]);
  }

  /** Namespace names are global to the machine, so they include the process ID. */
  private nameOf(node: number): string {
    return `talus-${process.pid}-${node}`;
  }
}
