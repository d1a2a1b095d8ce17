/**
 * How late a process is that does nothing and goes before all others: so late is the machine itself. A virtual one may be stopped from
 * outside, and a kernel may keep a core for itself; what they take is in every figure of an event loop, whoever's it is.
 *
 * Needs the right to raise a priority; without it nothing is told.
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

  /** Counts by whole milliseconds since it was last asked (lateness.ts); undefined where it may not go before others. */
  take(): Promise<Counted> {
    return new Promise((resolve) => {
      this.reply = resolve;
      // Where it ends meanwhile its end answers.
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
