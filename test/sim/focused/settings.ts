/** Builds the cluster settings of a focused scenario from a fault-free base and a few overrides. */
import type { NodeSettings } from '../../../src/node/config/settings.js';
import { FAULT_FREE_SCENARIO } from '../crash-script.js';
import type { Scenario } from '../scenario.js';

export interface Overrides {
  readonly cluster?: Partial<Scenario>;
  readonly node?: Partial<NodeSettings>;
  readonly slot?: Partial<NodeSettings['slot']>;
  readonly raft?: Partial<NodeSettings['slot']['raft']>;
}

/** Longer than any fault, so that a delayed request is still waiting when its fault ends. */
const REQUEST_TIMEOUT_MS = 5000;

export const BASE_NODE = FAULT_FREE_SCENARIO.node;

/** By default, there are three machines and one slot, and logs are never compacted. */
export function focusedSettings({ cluster, node, slot, raft }: Overrides): Scenario {
  return {
    ...FAULT_FREE_SCENARIO,
    slots: 1,
    ...cluster,
    node: {
      ...BASE_NODE,
      router: { requestTimeoutMs: REQUEST_TIMEOUT_MS, noLeaderTimeoutMs: REQUEST_TIMEOUT_MS },
      binlog: { ...BASE_NODE.binlog, segmentBytes: 65_536 },
      valueLog: { ...BASE_NODE.valueLog, valueBytesMin: 512, blockBytes: 1024, fileBytes: 65_536 },
      ...node,
      slot: {
        ...BASE_NODE.slot,
        requestTimeoutMs: REQUEST_TIMEOUT_MS,
        ...slot,
        raft: { ...BASE_NODE.slot.raft, electionTimeoutMs: 300, memoryBytesMax: 65_536, ...raft },
      },
    },
  };
}
