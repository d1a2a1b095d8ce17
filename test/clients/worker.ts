/**
 * What one client of a cluster did and saw: a library's everyday flow, then a write after the other until the key `clients:stop` is
 * there, all with the library's defaults. The worker may be a program in another language, or run in this process.
 */
import assert from 'node:assert/strict';

export const STOP_KEY = 'clients:stop';

/**
 * What docs/reference/guarantees.md allows while a leader dies. Libraries put it in their own words when the connection to the dead node breaks,
 * or when a cluster client has tried its nodes in vain.
 */
const ALLOWED =
  /UNCERTAIN|CLUSTERDOWN|TRYAGAIN|MOVED|LOADING|clos|reset|refused|went away|broken pipe|read error|lost|connect|EOF|timed? ?out|processing response|refresh slots|cluster slots/i;

export class Worker {
  /** Numbers whose write was answered as done: `<name>:<number>` holds the number. */
  readonly acked: number[] = [];
  readonly errors: string[] = [];
  isFlowing = false;
  isDone = false;
  /** The program's last words, or what was thrown. */
  problem = '';
  /** The test is over, however it went. */
  isDismissed = false;
  /** Ends what runs outside this process. */
  end: () => void = () => undefined;

  constructor(readonly name: string) {}

  /** Of a program: `flow`, `acked 7`, `error ...`, `done`. */
  said(line: string): void {
    const [word, ...rest] = line.split(' ');
    if (word === 'flow') this.isFlowing = true;
    else if (word === 'acked') this.acked.push(Number(rest[0]));
    else if (word === 'done') this.isDone = true;
    else if (line !== '') this.errors.push(rest.join(' '));
  }

  dismiss(): void {
    this.isDismissed = true;
    this.end();
  }

  /** Its flow was as in Redis, it went on to the end, and heard of nothing but what may be heard. */
  check(ackedAtKill: number): void {
    const { name, problem } = this;
    assert.ok(this.isFlowing, `${name}: the everyday flow failed: ${problem} ${this.errors.join()}`);
    assert.ok(this.isDone, `${name} ended early: ${problem}`);
    assert.ok(this.acked.length > ackedAtKill, `${name} wrote nothing after a leader's death`);
    assert.deepEqual(
      this.errors.filter((error) => !ALLOWED.test(error)),
      [],
      name,
    );
  }
}
