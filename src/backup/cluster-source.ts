/** Reads a cluster's data for a backup. Each slot is read from its current leader. */
import { status } from '@grpc/grpc-js';
import type { GroupInfo, NodeInfo, Topology } from '../cluster/topology.js';
import { newestTopology } from '../pm/initial-metadata.js';
import { grpcErrorMessage } from '../rpc/grpc/grpc-client.js';
import { hostPort, type Security } from '../rpc/security/credentials.js';
import { NotReadable, RemoteSlotReader } from '../rpc/services/backup-service.js';
import { fetchTopology } from '../rpc/services/topology-service.js';
import { type Env, pause } from '../runtime/env.js';

/** The backup fails if a slot has no leader for this long. Earlier backups are not affected. */
const LEADER_WAIT_MS_MAX = 60_000;
const RETRY_MS = 200;
const NOTIFY_TIMEOUT_MS = 5000;

export class ClusterSource {
  private readonly clients = new Map<string, RemoteSlotReader>();
  /** The address from which each Raft group was last read, by group ID. */
  private readonly leaders = new Map<number, string>();

  constructor(
    /** The peer addresses of the nodes. */
    private readonly addresses: readonly string[],
    private readonly security: Security,
    private readonly env: Env,
  ) {}

  /** Returns the newest topology that any node has. */
  async topology(): Promise<Topology> {
    const requests = this.addresses.map((address) => fetchTopology(address, this.security, this.env));
    const results = await Promise.allSettled(requests);
    const topologies = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    if (topologies.length > 0) return newestTopology(topologies);
    const [error] = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
    throw new Error(explainUnreachable(this.addresses, error));
  }

  /**
   * Asks every node to retain its log for the next backup. Failures are ignored: older nodes always retain
   * their log, and if entries are missing, the next backup takes a new snapshot.
   */
  async retainLogs(): Promise<void> {
    const deadlineMs = this.env.wallMs() + NOTIFY_TIMEOUT_MS;
    await Promise.allSettled(this.addresses.map((address) => this.clientFor(address).retainLog(deadlineMs)));
  }

  /**
   * Notifies every node that a backup has completed. Failures are ignored, because they affect only a metric,
   * and alerts use the latest time that any node reports.
   */
  async recordBackup(throughMs: number): Promise<void> {
    const deadlineMs = this.env.wallMs() + NOTIFY_TIMEOUT_MS;
    await Promise.allSettled(
      this.addresses.map((address) => this.clientFor(address).recordBackup(throughMs, deadlineMs)),
    );
  }

  /**
   * Runs `read` against the slot's leader. If there is no leader or the connection fails, calls `read` again
   * from the start, possibly on another node.
   */
  async readFromLeader<Result>(
    { groupId }: GroupInfo,
    read: (slots: RemoteSlotReader) => Promise<Result>,
  ): Promise<Result> {
    const deadlineMs = this.env.monotonicMs() + LEADER_WAIT_MS_MAX;
    for (;;) {
      const lastLeader = this.leaders.get(groupId);
      const candidates =
        lastLeader === undefined
          ? this.addresses
          : [lastLeader, ...this.addresses.filter((address) => address !== lastLeader)];
      let error = new Error('no node is available to read from');
      for (const address of candidates) {
        try {
          const result = await read(this.clientFor(address));
          this.leaders.set(groupId, address);
          return result;
        } catch (thrown) {
          // Trying another node does not help with other errors, such as a failure of the backup store.
          if (!(thrown instanceof NotReadable) || thrown.reason === 'gone') throw thrown;
          error = thrown;
        }
      }
      if (this.env.monotonicMs() >= deadlineMs) throw error;
      await pause(this.env, RETRY_MS);
    }
  }

  close(): void {
    for (const slots of this.clients.values()) slots.close();
  }

  private clientFor(address: string): RemoteSlotReader {
    const slots = this.clients.get(address) ?? new RemoteSlotReader(address, this.security);
    this.clients.set(address, slots);
    return slots;
  }
}

function explainUnreachable(addresses: readonly string[], error: unknown): string {
  if (addresses.length === 0) return 'no node in the cluster is up';
  if ((error as { readonly code?: number }).code === status.UNAUTHENTICATED)
    return 'the nodes require the cluster token: specify it with --cluster-token-file';
  return `cannot reach any node at ${addresses.join(', ')}: ${grpcErrorMessage(error)}`;
}

export function peerAddress({ host, peerPort }: Pick<NodeInfo, 'host' | 'peerPort'>): string {
  return hostPort(host, peerPort);
}
