/** The slot (slot.ts) as the code that serves its requests sees it. */

import type { Raft } from '../../raft/raft.js';
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../apply/applier.js';
import type { ReplicaDescriptor } from '../model/replica-descriptor.js';
import type { RequestBody } from '../model/request-body.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { StateMachine } from '../model/state-machine.js';
import type { ActiveExpiry, ExpiryPacer } from '../state/expiry/active-expiry.js';
import type { Loader } from '../state/pool/loader.js';
import type { PoolStats } from '../state/pool/pool-stats.js';
import type { SlotState } from '../state/slot-state.js';

export interface RequestSettings {
  /** Raft refuses an entry that is larger than `proposalBytesMax`. */
  readonly raft: { readonly proposalBytesMax: number };
  /** An entry takes no further command once it is this large. */
  readonly entryBytesTarget: number;
  /** Most requests that may be taken and not yet answered; further ones are refused. */
  readonly outstandingRequestsMax: number;
  /** A request without an answer for this long is refused, or answered `unknown` if it is in the log. */
  readonly requestTimeoutMs: number;
  /** Most read-index rounds in flight; later reads wait and share the next round. */
  readonly readRoundsMax: number;
  /** Bytes of pages that one read may load: its reply is hardly smaller, and a larger one can't be sent. */
  readonly readBytesMax: number;
}

export interface ServedSlot<R> {
  readonly env: Env;
  readonly stateMachine: StateMachine<R>;
  readonly settings: RequestSettings;
  readonly shared: {
    readonly slotCount: number;
    readonly stats: PoolStats;
    readonly expiryPacer: ExpiryPacer;
  };
  readonly peers: { featureLevel(): number };
  readonly descriptor: ReplicaDescriptor;
  readonly raft: Raft;
  readonly clock: SlotClock;
  readonly state: SlotState;
  readonly loader: Loader;
  /** The last entry that is applied. */
  readonly applier: LogPosition;
  readonly splitMerge: { holdOutOfRangeRequests(): boolean };
  readonly serving: { readonly activeExpiry: ActiveExpiry };
  readonly isLeader: boolean;
  /** Whether it leads and has applied all entries of earlier terms. Only then does it know every lock and every stamp. */
  readonly isLeaderUpToDate: boolean;
  readonly isClosed: boolean;
  /** Whether a read may see the state now. */
  mayRead(): boolean;
  /** Whether the group's disks are too full for this write. */
  isDiskFullFor(body: RequestBody): boolean;
  shouldYield(): boolean;
  wake(): void;
  /** Continues in the next turn of the event loop, after the other slots. */
  wakeLast(): void;
  wakeToPropose(): void;
  /** Keeps the Raft group awake. */
  unquiesce(): void;
}
