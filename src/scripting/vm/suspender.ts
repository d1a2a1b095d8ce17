/**
 * Suspends a Lua VM in the middle of a script, with JavaScript Promise Integration (JSPI). The VM must be the suspendable
 * build (`scripting/vm/lua-build.ts`).
 *
 * A script is suspended in two places. If a host function throws `PageFault`, it is called again once the data is loaded,
 * so it must leave the Lua stack as it found it. And a loop that runs out of fuel yields if the time slice is over.
 *
 * JSPI cannot suspend a stack that contains a JavaScript frame, so nothing waits inside a host function. Each call of one
 * therefore keeps a step limit. The only Lua code that runs there is the handler of an error that the host function raises,
 * and the `__index` metamethod of an error that `pcall` inspects. A page fault in such code ends the run.
 */
import type { Suspension } from '../../commands/scripts/script-engine.js';
import { PageFault } from '../../slot/model/txn.js';
import { promising, Suspending } from '../../util/web-assembly.js';
import { type HostFunction, toProtectedFunction, toWaitingFunction, WAIT } from './host-functions.js';
import { CHECK_STEPS, ScriptLimit, STEPS_MAX } from './limits.js';
import { REFUEL_IMPORT, WAIT_IMPORT } from './lua-build.js';
import type { LuaExports, LuaState } from './lua-exports.js';

/** The part of `LuaVm` that a `Suspender` uses. */
interface LuaVm {
  readonly lua: LuaExports;
  readonly main: LuaState;
  setFuel(steps: number): void;
}

export class Suspender {
  private vm!: LuaVm;
  private callLua!: (...args: number[]) => Promise<number>;
  private suspension: Suspension | undefined;
  private beforeWait: (() => void) | undefined;
  /** What the next wait loads. Without a fault, it yields. */
  private fault: PageFault | undefined;
  /** The number of JavaScript callers of the running code. The host counts as one, except during `protectedCall`. */
  private hostDepth = 1;
  /** The steps used since Lua last called the host or returned to it. */
  private hostSteps = 0;
  /** True if the time slice must be checked as soon as the host function returns. */
  private isCheckDue = false;

  private readonly wait = new Suspending(() => {
    const { fault, suspension } = this;
    this.fault = undefined;
    this.beforeWait!();
    return fault === undefined ? suspension!.yield() : suspension!.load(fault);
  });

  readonly imports = { [WAIT_IMPORT]: this.wait, [REFUEL_IMPORT]: () => this.refuel() };

  /** Returns the WebAssembly wrappers for the VM's host functions. */
  attach(vm: LuaVm, functions: readonly HostFunction[]): readonly unknown[] {
    this.vm = vm;
    this.callLua = promising(vm.lua.lua_pcall);
    return functions.map((hostFunction) => {
      const halves = hostFunction.protectedCall;
      if (halves === undefined)
        return toWaitingFunction((state) => this.callOrWait(hostFunction, state), this.wait);
      const after = (state: LuaState, status: number): number => this.callHost(halves.after, state, status);
      return toProtectedFunction(
        { before: (state) => this.callHost(halves.before, state, 0), after },
        vm.lua,
      );
    });
  }

  /** Like `lua_pcall` on the main state, with one result and the error handler at the bottom of the stack. */
  async protectedCall(args: number, suspension: Suspension, beforeWait: () => void): Promise<number> {
    this.beforeWait = beforeWait;
    this.suspension = suspension;
    this.hostDepth = 0;
    this.vm.setFuel(CHECK_STEPS);
    try {
      return await this.callLua(this.vm.main, args, 1, 1);
    } finally {
      this.suspension = undefined;
      this.hostDepth = 1;
      this.hostSteps = 0;
    }
  }

  reset(): void {
    this.hostSteps = 0;
    this.isCheckDue = false;
  }

  /** Accounts for steps during which the script could not yield, and makes its next loop check the time slice. */
  charge(steps: number): void {
    if (this.hostDepth === 0) return this.vm.setFuel(0);
    this.isCheckDue = true;
    this.hostSteps += steps;
    if (this.hostSteps > STEPS_MAX) throw new ScriptLimit('steps');
  }

  /** Returns 1 if the VM must wait. */
  private refuel(): number {
    this.vm.setFuel(CHECK_STEPS);
    if (this.hostDepth === 0) return this.suspension!.shouldYield() ? 1 : 0;
    this.charge(CHECK_STEPS);
    return 0;
  }

  private callOrWait(hostFunction: HostFunction, state: LuaState): number {
    try {
      return this.callHost(hostFunction, state, 0);
    } catch (thrown) {
      if (!(thrown instanceof PageFault)) throw thrown;
      if (this.hostDepth > 0) throw new UnsuspendableFault(thrown);
      this.fault = thrown;
      return WAIT;
    }
  }

  private callHost(
    call: (state: LuaState, status: number) => number,
    state: LuaState,
    status: number,
  ): number {
    if (this.hostDepth++ === 0) this.hostSteps = 0;
    try {
      return call(state, status);
    } finally {
      if (--this.hostDepth === 0 && this.isCheckDue) {
        this.isCheckDue = false;
        this.vm.setFuel(0);
      }
    }
  }
}

/** Carries a page fault past the enclosing host functions, which have had effects and cannot be called again. */
export class UnsuspendableFault {
  constructor(readonly fault: PageFault) {}
}
