/**
 * Whether this PM may change its metadata: not while nodes have seen a later epoch than the store holds. That proves that the store was restored from
 * an older copy, and its counters would give the same ids a second time.
 *
 * Nodes report the epoch that they have seen. So a PM that has just begun to lead waits for the reports of all nodes, for `HEARD_MS` at most. Without
 * them it would count most nodes as down. That wait begins when it has read what earlier leaders wrote; until then it decides nothing either.
 */
import { type Env, pause } from '../runtime/env.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { NodeRegistry } from './nodes/registry.js';
import type { StoreCompare } from './store.js';

const HEARD_MS = 5000;
/** The shorter wait for a node that the node which carries this PM can't reach either. */
const UNREACHED_MS = 1500;
/** How long a call waits for a newly elected PM to finish reading the store. */
const READ_MS = 2000;
const POLL_MS = 50;

export class NewestMetadata {
  /** The fence of the election after which the store was last read. */
  private readUnder: StoreCompare | undefined;

  constructor(
    private readonly env: Env,
    private readonly catalog: Pick<Catalog, 'began' | 'begin' | 'reached'>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'epochSeen' | 'isHeard'>,
    private readonly fence: () => StoreCompare | undefined,
    /** Whether the node that carries this PM can reach the given node. */
    private readonly isReachable: (nodeId: number) => boolean = () => true,
  ) {}

  /** Called on election: reads what earlier leaders wrote. */
  async read(): Promise<void> {
    const fence = this.fence();
    await this.catalog.begin();
    this.readUnder = fence;
  }

  /** True from an election until the store is read. */
  get isReading(): boolean {
    const fence = this.fence();
    return fence !== undefined && fence !== this.readUnder;
  }

  /** Whether all nodes have reported since this PM began to lead, or the wait for them is over. */
  get isHeard(): boolean {
    if (this.isReading) return false;
    const { began } = this.catalog;
    if (began === undefined) return true;
    const forMs = this.env.monotonicMs() - began.atMs;
    if (forMs >= HEARD_MS) return true;
    const isAwaited = (nodeId: number): boolean => forMs < UNREACHED_MS || this.isReachable(nodeId);
    return !began.nodeIds.some((nodeId) => !this.nodeRegistry.isHeard(nodeId) && isAwaited(nodeId));
  }

  /** Waits for the nodes' reports. Rejects if a node has seen a later epoch than the store holds. */
  async check(): Promise<void> {
    const deadlineMs = this.env.monotonicMs() + READ_MS;
    while (!this.isHeard) {
      if (this.isReading && this.env.monotonicMs() >= deadlineMs)
        throw new PmError('UNAVAILABLE', 'nothing was changed: metadata not read yet');
      await pause(this.env, POLL_MS);
    }
    const seen = this.nodeRegistry.epochSeen();
    const { epoch } = this.catalog.reached().cluster;
    if (seen <= epoch) return;
    const why = `nodes have seen epoch ${seen}, the metadata store is at ${epoch}: it was restored from an older copy`;
    throw new PmError('FAILED_PRECONDITION', why);
  }
}
