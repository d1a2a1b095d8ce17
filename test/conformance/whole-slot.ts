/** A slot's real state with its pages, all of it in memory: commands one after the other, without a log, checkpoints or faults. */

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

export class WholeSlot {
  private stateId = 1;
  private index = 0;
  private readonly state = new SlotState(new MemoryEngine(), () => ++this.stateId, 1, undefined);

  constructor(private readonly nowMs: number) {}

  execute(argv: Argv): Reply {
    const gated = resolveCommand(argv);
    if (gated.kind === 'rejected') return gated.reply;
    const rejected = validateRequest(gated);
    if (rejected !== undefined) return rejected;
    const index = ++this.index;
    const txn = new WriteTxn(this.state, this.nowMs, new LoadProgress(), { index, allocated: 0 });
    const context = { nowMs: this.nowMs, random: seededRandom(7, index), index, featureLevel: FEATURE_LEVEL };
    if (isRead(gated.spec)) return stateMachine.read(txn, argv, context);
    const { reply, failed } = stateMachine.apply(txn, argv, context);
    if (!failed) txn.commit();
    return reply;
  }
}
