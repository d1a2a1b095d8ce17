/** What the transaction code needs from its node. */
import type { Env } from '../../runtime/env.js';
import type { Replicas } from '../replicas/replicas.js';
import type { Router } from '../routing/router.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { RetainedRows } from './row-cache.js';

export interface TxnNode {
  readonly env: Env;
  readonly replicas: Replicas;
  readonly router: Router;
  readonly retainedRows: RetainedRows;
  /** The session of the requests that transactions send to local slots. */
  readonly session: string;
  /** The limit on what one attempt fetches from other nodes. */
  readonly fetchBytesMax: number;
  readonly proposalBytesMax: number;
  /** Returns an id that is unique in the cluster and across restarts. */
  nextTxnId(): string;
  /** Includes the splits and merges that slots have reported. */
  topology(): TopologyView;
  publishedTopology(): TopologyView;
}
