/**
 * Records the progress and errors of one client. The client uses its library's defaults, runs a set of basic
 * commands, and then writes in a loop until the key `clients:stop` exists. It may be a program in another
 * language or run in this process.
 */
import assert from 'node:assert/strict';

export const STOP_KEY = 'clients:stop';

/**
 * The errors that docs/reference/guarantees.md allows during a leader failure. Libraries use their own
 * wording when the connection to the dead node breaks, or when a cluster client runs out of nodes to try.
 */
const ALLOWED =
  /UNCERTAIN|CLUSTERDOWN|TRYAGAIN|MOVED|LOADING|clos|reset|refused|went away|broken pipe|read error|lost|connect|EOF|timed? ?out|processing response|refresh slots|cluster slots/i;

export class Worker {
  /** The numbers of the acknowledged writes. The key `<name>:<number>` holds the number. */
  readonly acked: number[] = [];
  readonly errors: string[] = [];
  passedBasicCommands = false;
  isDone = false;
  /** The end of the program's standard error, or the exception that was thrown. */
  problem = '';
  /** True once the test has ended, whether or not it passed. */
  isDismissed = false;
  /** Stops the external program, if there is one. */
  end: () => void = () => undefined;

  constructor(readonly name: string) {}

  /** Handles a line of output: `flow`, `acked 7`, `error ...` or `done`. */
  handleLine(line: string): void {
    const [event, ...rest] = line.split(' ');
    if (event === 'flow') this.passedBasicCommands = true;
    else if (event === 'acked') this.acked.push(Number(rest[0]));
    else if (event === 'done') this.isDone = true;
    else if (line !== '') this.errors.push(rest.join(' '));
  }

  dismiss(): void {
    this.isDismissed = true;
    this.end();
  }

  /**
   * Checks that the basic commands behaved as in Redis, that the client ran to the end, and that it saw only
   * permitted errors.
   */
  check(ackedAtKill: number): void {
    const { name, problem } = this;
    assert.ok(
      this.passedBasicCommands,
      `${name}: the basic commands failed: ${problem} ${this.errors.join()}`,
    );
    assert.ok(this.isDone, `${name} ended early: ${problem}`);
    assert.ok(this.acked.length > ackedAtKill, `${name} wrote nothing after the leader was killed`);
    assert.deepEqual(
      this.errors.filter((error) => !ALLOWED.test(error)),
      [],
      name,
    );
  }
}
