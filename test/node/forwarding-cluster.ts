/** The view of the cluster for a `Forwarder` whose peers are all reachable, and whose writes get no ids. */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { ForwardingCluster, LocalSlots } from '../../src/node/routing/forwarder.js';
import { UNKNOWN_PROGRESS } from '../../src/slot/apply/term-history.js';

export const CLUSTER: ForwardingCluster = {
  nodeId: 1,
  topology: () => ({ featureLevel: FEATURE_LEVEL, locate: () => undefined }),
  isReachable: () => true,
  usesWriteIds: () => false,
  nodesWithLog: () => [],
};

export const SETTINGS = { requestTimeoutMs: 5000 };

/** The outcomes of a node that has no replicas. */
export const NO_OUTCOMES: LocalSlots['outcomes'] = {
  answer: () => [],
  termProgress: () => UNKNOWN_PROGRESS,
  onRejected: () => {},
  vetting: { admit: () => () => {} },
};
