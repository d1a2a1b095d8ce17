/**
 * A stub slot for testing admission in isolation. It is always the leader, has an empty state and a manual
 * clock, and schedules nothing. The test advances the requests.
 */

import assert from 'node:assert/strict';
import { Admission } from '../../src/slot/admission.js';
import type { Argv } from '../../src/slot/model/state-machine.js';
import type { ServedSlot } from '../../src/slot/requests/served-slot.js';
import { UnreadableData } from '../../src/slot/requests/unreadable-data.js';
import { emptyPoolStats } from '../../src/slot/state/pool/pool-stats.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { SETTINGS } from './group-harness.js';

export class StubSlot {
  nowMs = 0;
  leaseHolds = true;
  isClosed = false;
  /** The handler of all reads. */
  read = (): string => '';
  wakeToPropose = (): void => {};

  readonly env = { monotonicMs: () => this.nowMs };
  readonly stateMachine = { keys: (argv: Argv) => argv.slice(1), read: () => this.read() };
  readonly settings = { ...SETTINGS, requestTimeoutMs: 100, readRoundsMax: 100 };
  readonly descriptor = { isAsync: false };
  readonly shared = { stats: emptyPoolStats() };
  readonly raft = { kind: 'leader', term: 1, hasValidLease: () => this.leaseHolds };
  readonly clock = { lastStampMs: 0, nowMs: () => 0, coarseNowMs: () => 0 };
  readonly state = new SlotState(new MemoryEngine(), () => 2, 1, undefined);
  readonly isLeaderUpToDate = true;
  readonly unreadable = new UnreadableData(this as never);
  readonly admission = new Admission(this as unknown as ServedSlot<string>, {
    wakeClient: () => assert.fail('no client blocks'),
    wakeAllClients: () => assert.fail('no client blocks'),
  });

  isDiskFullFor(): boolean {
    return false;
  }

  wake(): void {}

  unquiesce(): void {}
}
