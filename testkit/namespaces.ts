/**
 * Nodes on a network of their own, whose packets can be dropped without a word: no reset, no refusal, nothing to notice but silence.
 *
 * The whole network lives in namespaces: this process must have been started in a fresh one (`unshare --net`), which holds the
 * bridge and the clients, and each node gets one with one leg on the bridge. When the processes and the names are gone, so is
 * everything. Needs root and iproute2, and nftables to drop packets.
 */
import { spawnSync } from 'node:child_process';
import { findProgram, runSync } from './child.js';

const BRIDGE = 'talus-bridge';
const CLIENTS_HOST = 254;
const TABLE = 'talus_cut';

/** Why there can be no such network here; undefined where there can. `isCut`: packets shall be dropped. */
export function reasonNoNamespaces(isCut = true): string | undefined {
  if (process.getuid?.() !== 0) return 'not root';
  for (const program of ['ip', 'unshare', ...(isCut ? ['nft'] : [])]) {
    if (findProgram(program) === undefined) return `${program} is not installed`;
  }
  const trials = [
    'ip link add trial0 type bridge',
    'ip link add trial1 type veth peer name trial2',
    ...(isCut ? ['nft add table inet trial'] : []),
  ];
  const { status, stderr } = spawnSync('unshare', ['--net', 'sh', '-c', trials.join(' && ')], {
    encoding: 'utf8',
  });
  return status === 0 ? undefined : `the kernel refuses: ${stderr.trim().split('\n').at(-1)}`;
}

export class Namespaces {
  /** Of the clients and of whatever else runs in this process's namespace. */
  readonly host: string;

  /** `network`: the first three numbers of all addresses. */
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

  /** The words before a command that make it run in the node's namespace. */
  prefix(node: number): readonly string[] {
    return ['ip', 'netns', 'exec', this.nameOf(node)];
  }

  /** Nothing passes between the node and the others any more; each end drops what comes in from the other. */
  cut(node: number): void {
    for (const other of this.others(node)) {
      this.drop(node, other);
      this.drop(other, node);
    }
  }

  /** The node's cable is pulled, for good: nothing reaches it, and nothing comes from it. */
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
    const leg = `talus-leg-${node}`;
    runSync('ip', ['netns', 'add', name]);
    runSync('ip', ['link', 'add', leg, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name]);
    runSync('ip', ['link', 'set', leg, 'master', BRIDGE, 'up']);
    this.inside(node, 'ip', 'address', 'add', `${this.hostOf(node)}/24`, 'dev', 'eth0');
    this.inside(node, 'ip', 'link', 'set', 'eth0', 'up');
    this.inside(node, 'ip', 'link', 'set', 'lo', 'up');
  }

  /** On the way in and not on the way out: the sender's kernel would tell its process. */
  private drop(at: number, from: number): void {
    const rules = [
      `table inet ${TABLE} {`,
      '  chain input { type filter hook input priority 0; policy accept; }',
      '}',
      `add rule inet ${TABLE} input ip saddr ${this.hostOf(from)} drop`,
    ];
    this.inside(at, 'nft', rules.join('\n'));
  }

  private others(node: number): number[] {
    return Array.from({ length: this.nodes }, (_, at) => at + 1).filter((other) => other !== node);
  }

  private inside(node: number, ...command: readonly string[]): void {
    runSync('ip', [...this.prefix(node).slice(1), ...command]);
  }

  /** Names are the machine's, not the namespace's. */
  private nameOf(node: number): string {
    return `talus-${process.pid}-${node}`;
  }
}
