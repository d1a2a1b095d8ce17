/**
 * Reads a cluster for a backup: each slot from the node that leads it now.
 */
import { status } from '@grpc/grpc-js';
import type { GroupInfo, NodeInfo, Topology } from '../cluster/topology.js';
import { newestOf } from '../pm/initial-metadata.js';
import { callFailure } from '../rpc/grpc/grpc-client.js';
import { hostPort, type Security } from '../rpc/security/credentials.js';
import { NotReadable, RemoteSlots } from '../rpc/services/backup-service.js';
import { topologyAt } from '../rpc/services/topology-service.js';
import { type Env, pause } from '../runtime/env.js';

/** A slot that has no leader for this long ends the backup. What earlier runs have saved stays. */
const LEADER_MS_MAX = 60_000;
const RETRY_MS = 200;

export class ClusterSource {
  private readonly nodes = new Map<string, RemoteSlots>();
  /** Where each group was last read. */
  private readonly leaders = new Map<number, string>();

  constructor(
    /** Addresses at which nodes reach each other. */
    private readonly addresses: readonly string[],
    private readonly security: Security,
    private readonly env: Env,
  ) {}

  /** The newest topology that any node knows. */
  async topology(): Promise<Topology> {
    const asked = this.addresses.map((address) => topologyAt(address, this.security, this.env));
    const answers = await Promise.allSettled(asked);
    const known = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []));
    if (known.length > 0) return newestOf(known);
    const [why] = answers.flatMap((answer) => (answer.status === 'rejected' ? [answer.reason] : []));
    throw new Error(whyNone(this.addresses, why));
  }

  /** Runs `read` at the slot's leader. While it has none, or the connection breaks, `read` begins anew, maybe at another node. */
  async fromLeader<Result>(
    { groupId }: GroupInfo,
    read: (slots: RemoteSlots) => Promise<Result>,
  ): Promise<Result> {
    const deadlineMs = this.env.monotonicMs() + LEADER_MS_MAX;
    for (;;) {
      const known = this.leaders.get(groupId);
      const order =
        known === undefined ? this.addresses : [known, ...this.addresses.filter((one) => one !== known)];
      let why = new Error('there is no node to read from');
      for (const address of order) {
        try {
          const result = await read(this.at(address));
          this.leaders.set(groupId, address);
          return result;
        } catch (thrown) {
          // An error of the backup's store would be the same with any other node.
          if (!(thrown instanceof NotReadable) || thrown.why === 'gone') throw thrown;
          why = thrown;
        }
      }
      if (this.env.monotonicMs() >= deadlineMs) throw why;
      await pause(this.env, RETRY_MS);
    }
  }

  close(): void {
    for (const slots of this.nodes.values()) slots.close();
  }

  private at(address: string): RemoteSlots {
    const slots = this.nodes.get(address) ?? new RemoteSlots(address, this.security);
    this.nodes.set(address, slots);
    return slots;
  }
}

function whyNone(addresses: readonly string[], why: unknown): string {
  if (addresses.length === 0) return 'no node of the cluster is up';
  if ((why as { readonly code?: number }).code === status.UNAUTHENTICATED)
    return 'the nodes want the cluster token: name its file with --cluster-token-file';
  return `no node answers at ${addresses.join(', ')}: ${callFailure(why)}`;
}

export function peerAddressOf({ host, peerPort }: Pick<NodeInfo, 'host' | 'peerPort'>): string {
  return hostPort(host, peerPort);
}
