/**
 * Runs a script that is not logged, and may therefore wait for data and share the event loop.
 *
 * Most scripts are short and find their data in memory, so a script first runs synchronously. If that attempt has a page
 * fault or takes too long, it is rolled back, and the script starts over in a VM that can be suspended
 * (`scripting/vm/suspender.ts`). If none of these is free, the synchronous attempts continue. Waiting for a VM instead
 * could deadlock, because the scripts that hold them may be waiting for this one.
 */
import { ScriptAbandoned, type Suspension } from '../commands/scripts/script-engine.js';
import type { Reply } from '../resp/reply.js';
import { PageFault, type Savepoint, type Txn } from '../slot/model/txn.js';
import type { CommandCalls, FaultPolicy } from './command-calls.js';
import { SliceEnded } from './lua-host.js';
import type { Invocation, ScriptRunner } from './runner.js';
import { UnsuspendableFault } from './vm/suspender.js';

/**
 * A synchronous attempt discovers many missing keys at once, whereas a suspended script loads them one by one. So an attempt
 * that found at least `needsMin` is followed by another.
 */
const BATCHED_LOADS = { needsMin: 64, attemptsMax: 16 };

type Interruption = PageFault | SliceEnded;

export class SuspendableRun {
  constructor(
    private readonly runner: ScriptRunner,
    private readonly invocation: Invocation,
    private readonly createCalls: (policy: FaultPolicy) => CommandCalls,
    private readonly txn: Txn,
    private readonly suspension: Suspension,
  ) {}

  start(): Reply | Promise<Reply> {
    if (this.suspension.isRehearsal) return this.rehearse();
    const result = this.runSynchronously();
    return isInterruption(result) ? this.resume(result) : result;
  }

  private rehearse(): Reply {
    try {
      return this.runBriefly();
    } catch (thrown) {
      throw thrown instanceof SliceEnded ? new PageFault([]) : thrown;
    }
  }

  private async resume(first: Interruption): Promise<Reply> {
    const suspension = markingRejections(this.suspension);
    let result: Reply | Interruption = first;
    for (let attempts = 1; isInterruption(result); attempts++) {
      const needs: number = result instanceof PageFault ? result.needs.length : 0;
      if (result instanceof PageFault) await suspension.load(result);
      else if (suspension.shouldYield() || !this.runner.canSuspend) await suspension.yield();
      const loadsInBatches = needs >= BATCHED_LOADS.needsMin && attempts < BATCHED_LOADS.attemptsMax;
      result =
        this.runner.canSuspend && !loadsInBatches
          ? await this.runSuspendably(suspension)
          : this.runSynchronously();
    }
    return result;
  }

  private runSynchronously(): Reply | Interruption {
    const savepoint = this.txn.savepoint();
    try {
      const reply = this.runBriefly();
      savepoint.release();
      return reply;
    } catch (thrown) {
      return rollBack(savepoint, thrown);
    }
  }

  private runBriefly(): Reply {
    const calls = this.createCalls({ kind: 'interrupt', suspension: this.suspension });
    return calls.runScript(() => this.runner.runBriefly(this.invocation, calls));
  }

  private async runSuspendably(suspension: Suspension): Promise<Reply | Interruption> {
    const calls = this.createCalls({ kind: 'suspend' });
    const savepoint = this.txn.savepoint();
    try {
      const reply = await this.runner.runSuspendably(this.invocation, calls, suspension);
      savepoint.release();
      return reply;
    } catch (thrown) {
      return rollBack(savepoint, thrown instanceof UnsuspendableFault ? thrown.fault : thrown);
    }
  }
}

function rollBack(savepoint: Savepoint, thrown: unknown): Interruption {
  savepoint.rollBack();
  if (isInterruption(thrown)) return thrown;
  throw thrown;
}

function isInterruption(result: unknown): result is Interruption {
  return result instanceof PageFault || result instanceof SliceEnded;
}

/** Wraps each rejection, so that it is not mistaken for an error of the script or its commands. */
function markingRejections(suspension: Suspension): Suspension {
  const wait = async (start: () => Promise<void>): Promise<void> => {
    try {
      await start();
    } catch (reason) {
      throw new ScriptAbandoned(reason);
    }
  };
  return {
    load: (fault) => wait(() => suspension.load(fault)),
    shouldYield: () => suspension.shouldYield(),
    yield: () => wait(() => suspension.yield()),
  };
}
