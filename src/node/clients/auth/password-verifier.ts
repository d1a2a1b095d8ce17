/**
 * Access to tables: passwords are checked against the topology's scrypt hashes.
 *
 * scrypt is slow on purpose. So a verdict is remembered (by a keyed digest, never by the password itself), identical concurrent checks share one
 * computation, and few run at a time: beyond that a client waits its turn, and guessing stays slow.
 */

import { createHmac, randomBytes } from 'node:crypto';
import type { TableInfo } from '../../../cluster/topology.js';
import { invariant } from '../../../util/assert.js';
import { verifyPassword } from '../../../util/password.js';

const CHECKS_AT_ONCE_MAX = 2;
/** Distinct checks that may queue. Each takes 0.1 to 0.2 s, so the last one waits for seconds, not minutes. */
const CHECKS_WAITING_MAX = 100;
/** Size of each of the two caches. Right and wrong passwords are kept apart, so that guesses can't evict right ones. */
const VERDICTS_MAX = 1000;

/** undefined: too many checks wait already; try later. */
export type Verdict = boolean | undefined;

export class Access {
  private readonly secret = randomBytes(32);
  private readonly right = new Set<string>();
  private readonly wrong = new Set<string>();
  private readonly underWay = new Map<string, Promise<Verdict>>();
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  /** False for a table without a password: the caller must handle that case. */
  async verify({ passwordHash, olderPasswordHash }: TableInfo, password: Buffer): Promise<Verdict> {
    let isRight = passwordHash !== undefined && (await this.check(passwordHash, password));
    if (isRight === false && olderPasswordHash !== undefined)
      isRight = await this.check(olderPasswordHash, password);
    return isRight;
  }

  private check(hash: string, password: Buffer): Verdict | Promise<Verdict> {
    const digest = createHmac('sha256', this.secret).update(hash).update('\0').update(password).digest('hex');
    if (this.right.has(digest)) return true;
    if (this.wrong.has(digest)) return false;
    let verdict = this.underWay.get(digest);
    if (verdict === undefined) {
      verdict = this.compute(hash, password, digest).finally(() => this.underWay.delete(digest));
      this.underWay.set(digest, verdict);
    }
    return verdict;
  }

  private async compute(hash: string, password: Buffer, digest: string): Promise<Verdict> {
    if (this.running < CHECKS_AT_ONCE_MAX) this.running++;
    else if (this.waiting.length >= CHECKS_WAITING_MAX) return undefined;
    // A finished check hands its turn directly to the next one, so that no new check jumps the queue.
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      const ok = await verifyPassword(password.toString('utf8'), hash);
      remember(ok ? this.right : this.wrong, digest);
      return ok;
    } finally {
      const { running, waiting } = this;
      invariant(
        waiting.length === 0 || running === CHECKS_AT_ONCE_MAX,
        'password checks wait although one may run',
        { running, waiting: waiting.length },
      );
      const next = waiting.shift();
      if (next === undefined) this.running--;
      else next();
    }
  }
}

function remember(verdicts: Set<string>, digest: string): void {
  if (verdicts.size >= VERDICTS_MAX) verdicts.clear();
  verdicts.add(digest);
}
