/**
 * Measures the event loop delay of an idle process with the highest priority. This is the delay that the
 * hypervisor and the kernel add to every process on the machine.
 *
 * It reports nothing without the permission to raise a process's priority.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { constants, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { recordLoopDelay } from './loop-delay.js';

const FILE = fileURLToPath(import.meta.url);

type Counted = Readonly<Record<string, number>> | undefined;

export class MachineMonitor {
  private readonly child: ChildProcess = fork(FILE, { execArgv: [] });
  private reply: (counts: Counted) => void = () => {};

  constructor() {
    this.child.on('message', (counts) => this.reply(counts as Counted));
    this.child.on('exit', () => this.reply(undefined));
  }

  /**
   * Returns the delay histogram since the previous call, or undefined if the priority could not be raised.
   */
  take(): Promise<Counted> {
    return new Promise((resolve) => {
      this.reply = resolve;
      // If the child exits before it replies, the exit handler resolves the promise.
      if (this.child.connected) this.child.send('take', () => {});
      else resolve(undefined);
    });
  }

  stop(): void {
    this.child.kill();
  }
}

if (process.argv[1] === FILE) {
  try {
    setPriority(constants.priority.PRIORITY_HIGHEST);
  } catch {
    process.exit();
  }
  const delays = recordLoopDelay();
  process.on('message', () => process.send!(delays.take()));
}
