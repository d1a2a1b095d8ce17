/** A backup's view of the cluster: its topology, and the copies of each Raft group's log that its nodes have. */
import type { BackupStatus, ClusterDescription } from '../../cluster/backup-status.js';
import type {
  LogChunk,
  LogCopy,
  LogListing,
  LogRead,
  SnapshotPart,
  SnapshotRead,
} from '../../cluster/log-copies.js';
import type { NodeInfo, TableInfo, Topology } from '../../cluster/topology.js';
import { TopologyView } from '../../node/topology/topology-view.js';
import { newestTopology } from '../../pm/initial-metadata.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { NotReadable } from '../../rpc/services/backup-service.js';

/** One node. A call rejects with `NotReadable` if it may succeed later, or on another node. */
export interface BackupNode {
  topology(): Promise<Topology>;
  describe(): Promise<ClusterDescription>;
  /** The leaders of the given tables confirm their copies. */
  listLogs(confirmTableIds: readonly number[]): Promise<LogListing>;
  readLogs(reads: readonly LogRead[]): AsyncIterable<LogChunk>;
  readSnapshot(read: SnapshotRead): AsyncIterable<SnapshotPart>;
  reportStatus(status: BackupStatus): Promise<void>;
  close(): void;
}

export interface NodeCopy extends LogCopy {
  readonly node: BackupNode;
}

export interface Survey {
  /** Was fetched before the copies were listed. */
  readonly view: TopologyView;
  /** Keyed by group id. */
  readonly copies: ReadonlyMap<number, readonly NodeCopy[]>;
  readonly droppedTables: readonly TableInfo[];
  /** Why some nodes have not answered. */
  readonly errors: readonly Error[];
}

interface Answers<Value> {
  readonly answers: { readonly node: BackupNode; readonly value: Value }[];
  readonly errors: Error[];
}

export class ClusterSource {
  private readonly nodes = new Map<string, BackupNode>();
  /** The nodes whose last call has failed. */
  private readonly failures = new WeakMap<BackupNode, Error>();
  private view = TopologyView.empty;

  /** `addresses` are the peer addresses of some nodes. The others are found in the topology. */
  constructor(
    addresses: readonly string[],
    private readonly connect: (address: string) => BackupNode,
  ) {
    this.setAddresses(addresses);
  }

  /** Returns the newest topology that any node has. Must be called first. */
  async topology(): Promise<Topology> {
    this.adopt(newestTopology(await this.askAny((node) => node.topology())));
    return this.view.topology;
  }

  describe(): Promise<readonly ClusterDescription[]> {
    return this.askAny((node) => node.describe());
  }

  /** Failures are ignored, because monitoring uses the newest status that any node has. */
  async reportStatus(status: BackupStatus): Promise<void> {
    await this.askAll((node) => node.reportStatus(status));
  }

  async survey(confirmTableIds: readonly number[] = [], mayRepeat = true): Promise<Survey> {
    const { view } = this;
    const { answers, errors } = await this.askAll(async (node) => {
      const listing = await node.listLogs(confirmTableIds);
      if (listing.clusterId === view.topology.clusterId) return listing;
      throw new NotReadable('elsewhere', 'a node belongs to another cluster');
    });
    const permanent = errors.find((error) => !(error instanceof NotReadable));
    if (answers.length === 0 && permanent !== undefined) throw permanent;
    const [newest] = answers.toSorted((one, other) => other.value.epoch - one.value.epoch);
    if (mayRepeat && newest !== undefined && newest.value.epoch > view.epoch) {
      this.adopt(await newest.node.topology().catch(() => view.topology));
      return this.survey(confirmTableIds, false);
    }
    const copies = answers.flatMap(({ node, value }) => value.copies.map((copy) => ({ ...copy, node })));
    const droppedTables = answers.flatMap(({ value }) => value.droppedTables);
    return { view, copies: Map.groupBy(copies, ({ groupId }) => groupId), droppedTables, errors };
  }

  close(): void {
    this.setAddresses([]);
  }

  private adopt(topology: Topology): void {
    if (topology.epoch <= this.view.epoch) return;
    this.view = new TopologyView(topology);
    this.setAddresses(topology.nodes.map(peerAddress));
  }

  private setAddresses(addresses: readonly string[]): void {
    for (const [address, node] of this.nodes)
      if (!addresses.includes(address) && this.nodes.delete(address)) node.close();
    for (const address of addresses)
      if (!this.nodes.has(address)) this.nodes.set(address, this.connect(address));
  }

  /** A node that is silent would delay every call by the timeout, so one that has failed is awaited only if all do. */
  private async askAll<Value>(ask: (node: BackupNode) => Promise<Value>): Promise<Answers<Value>> {
    const { failures } = this;
    const nodes = [...this.nodes.values()];
    const answers: Answers<Value>['answers'] = [];
    const errors = new Map(nodes.map((node) => [node, failures.get(node)]));
    const calls = nodes.map(async (node) => {
      try {
        answers.push({ node, value: await ask(node) });
        for (const map of [errors, failures]) map.delete(node);
      } catch (error) {
        for (const map of [errors, failures]) map.set(node, error as Error);
      }
    });
    await Promise.all(calls.filter((_, at) => errors.get(nodes[at]!) === undefined));
    if (answers.length === 0) await Promise.all(calls);
    return { answers: [...answers], errors: [...errors.values()].flatMap((error) => error ?? []) };
  }

  private async askAny<Value>(ask: (node: BackupNode) => Promise<Value>): Promise<Value[]> {
    const { answers, errors } = await this.askAll(ask);
    if (answers.length > 0) return answers.map(({ value }) => value);
    const [error = new Error('no node in the cluster is up')] = errors;
    if (!(error instanceof NotReadable)) throw error;
    throw new Error(`cannot reach any node at ${[...this.nodes.keys()].join(', ')}: ${error.message}`);
  }
}

export function peerAddress({ host, peerPort }: Pick<NodeInfo, 'host' | 'peerPort'>): string {
  return hostPort(host, peerPort);
}
