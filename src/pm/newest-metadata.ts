/**
 * Whether this PM may change its metadata: not while nodes have seen a later epoch than the store holds. That proves that the store was restored from
 * an older copy, and its counters would give the same ids a second time.
 *
 * Nodes report the epoch that they have seen. So a PM that has just begun to lead waits for the reports of all nodes, for `HEARD_MS` at most. Without
 * them it would count most nodes as down.
 */
import { type Env, pause } from '../env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { NodeRegistry } from './node-registry.js';

const HEARD_MS = 5000;
/** The shorter wait for a node that the node which carries this PM can't reach either. */
const UNREACHED_MS = 1500;
const POLL_MS = 50;

export class NewestMetadata {
  constructor(
    private readonly env: Env,
    private readonly catalog: Pick<Catalog, 'began' | 'reached'>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'epochSeen' | 'isHeard'>,
    /** Whether the node that carries this PM can reach the given node. */
    private readonly isReachable: (nodeId: number) => boolean = () => true,
  ) {}

  /** Whether all nodes have reported since this PM began to lead, or the wait for them is over. */
  get isHeard(): boolean {
    const { began } = this.catalog;
    if (began === undefined) return true;
    const forMs = this.env.monotonicMs() - began.atMs;
    if (forMs >= HEARD_MS) return true;
    const isAwaited = (nodeId: number): boolean => forMs < UNREACHED_MS || this.isReachable(nodeId);
    return !began.nodeIds.some((nodeId) => !this.nodeRegistry.isHeard(nodeId) && isAwaited(nodeId));
  }

  /** Waits for the nodes' reports. Rejects if a node has seen a later epoch than the store holds. */
  async check(): Promise<void> {
    while (!this.isHeard) await pause(this.env, POLL_MS);
    const seen = this.nodeRegistry.epochSeen();
    const { epoch } = this.catalog.reached().cluster;
    if (seen <= epoch) return;
    const why = `nodes have seen epoch ${seen}, the metadata store is at ${epoch}: it was restored from an older copy`;
    throw new PmError('FAILED_PRECONDITION', why);
  }
}
