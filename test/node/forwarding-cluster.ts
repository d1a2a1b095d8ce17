/** The view of the cluster for a `Forwarder` whose peers are all reachable, and whose writes get no ids. */
import assert from 'node:assert/strict';
import type { ForwardingCluster, LocalSlots } from '../../src/node/routing/forwarder.js';
import { UNKNOWN_PROGRESS } from '../../src/slot/apply/term-history.js';

export const CLUSTER: ForwardingCluster = {
  nodeId: 1,
  topology: () => ({ locate: () => undefined }),
  isReachable: () => true,
  usesWriteIds: () => false,
  nodesWithLog: () => [],
};

export const SETTINGS = { requestTimeoutMs: 5000 };

/** A node that has no replicas. Tests override the methods that they need, so that none is missing. */
export const NO_SLOTS: LocalSlots = {
  readNow: () => undefined,
  execute: () => assert.fail('the node has no replicas'),
  leadership: () => ({ nodeId: 0, term: 0 }),
  rangeOf: () => undefined,
  appliedPosition: () => undefined,
  outcomes: {
    answer: () => [],
    termProgress: () => UNKNOWN_PROGRESS,
    onRejected: () => {},
    vetting: { admit: () => () => {} },
  },
  removalProof: () => ({ verdict: 'unknown', term: 0 }),
  queryAcks: (_groupId, query) => query.reply({ kind: 'rejected' }),
  removeWaiter: () => {},
};
