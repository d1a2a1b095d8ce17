/**
 * A real slot state with pages, kept entirely in memory. Commands run in sequence, without a log, checkpoints
 * or page faults.
 */

import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { isRead, resolveCommand, validateRequest } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { LoadProgress } from '../../src/slot/state/scan/scan-index-loader.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { WriteTxn } from '../../src/slot/state/write-txn.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import type { Argv } from '../commands/harness.js';

export class InMemorySlot {
  private stateId = 1;
  private index = 0;
  private readonly state = new SlotState(new MemoryEngine(), () => ++this.stateId, 1, undefined);

  constructor(private readonly nowMs: number) {}

  execute(argv: Argv): Reply {
    const resolved = resolveCommand(argv);
    if (resolved.kind === 'rejected') return resolved.reply;
    const rejected = validateRequest(resolved);
    if (rejected !== undefined) return rejected;
    const index = ++this.index;
    const txn = new WriteTxn(this.state, this.nowMs, new LoadProgress(), { index, allocated: 0 });
    const context = { nowMs: this.nowMs, random: seededRandom(7, index), index, featureLevel: FEATURE_LEVEL };
    if (isRead(resolved.spec)) return stateMachine.read(txn, argv, context);
    const { reply, failed } = stateMachine.apply(txn, argv, context);
    if (!failed) txn.commit();
    return reply;
  }
}
