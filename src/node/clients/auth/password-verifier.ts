/**
 * Verifies the passwords of tables (Redis databases) for AUTH and SELECT. Each table may have its own
 * password, whose scrypt hash is part of the topology, the cluster metadata that every node receives.
 *
 * scrypt is deliberately slow, so results are cached (under a keyed digest, never under the password itself)
 * and identical concurrent checks share one computation. Only a few checks run at a time and the rest are
 * queued, which keeps password guessing slow.
 */

import { createHmac, randomBytes } from 'node:crypto';
import type { TableInfo } from '../../../cluster/topology.js';
import { invariant } from '../../../util/assert.js';
import { verifyPassword } from '../../../util/password.js';

const CONCURRENT_CHECKS_MAX = 2;
/**
 * Maximum number of distinct checks in the queue. Each takes 0.1 to 0.2 s, so the last one waits for seconds
 * rather than minutes.
 */
const QUEUED_CHECKS_MAX = 100;
/**
 * Size of each of the two caches. Valid and invalid passwords are cached separately, so that failed guesses
 * cannot evict valid entries.
 */
const CACHED_RESULTS_MAX = 1000;

/**
 * Whether the password is valid, or undefined if the queue of checks is full and the client should retry
 * later.
 */
export type VerifyResult = boolean | undefined;

export class PasswordVerifier {
  private readonly secret = randomBytes(32);
  private readonly validDigests = new Set<string>();
  private readonly invalidDigests = new Set<string>();
  private readonly inFlight = new Map<string, Promise<VerifyResult>>();
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  /**
   * Checks a password against the table's current and previous hash. Returns false for a table without a
   * password; the caller must handle that case.
   */
  async verify({ passwordHash, olderPasswordHash }: TableInfo, password: Buffer): Promise<VerifyResult> {
    let isValid = passwordHash !== undefined && (await this.check(passwordHash, password));
    if (isValid === false && olderPasswordHash !== undefined)
      isValid = await this.check(olderPasswordHash, password);
    return isValid;
  }

  private check(hash: string, password: Buffer): VerifyResult | Promise<VerifyResult> {
    const digest = createHmac('sha256', this.secret).update(hash).update('\0').update(password).digest('hex');
    if (this.validDigests.has(digest)) return true;
    if (this.invalidDigests.has(digest)) return false;
    let result = this.inFlight.get(digest);
    if (result === undefined) {
      result = this.compute(hash, password, digest).finally(() => this.inFlight.delete(digest));
      this.inFlight.set(digest, result);
    }
    return result;
  }

  private async compute(hash: string, password: Buffer, digest: string): Promise<VerifyResult> {
    if (this.running < CONCURRENT_CHECKS_MAX) this.running++;
    else if (this.waiting.length >= QUEUED_CHECKS_MAX) return undefined;
    // A finished check passes its permit directly to the next one, so that a new check cannot jump the queue.
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    try {
      const ok = await verifyPassword(password.toString('utf8'), hash);
      addToCache(ok ? this.validDigests : this.invalidDigests, digest);
      return ok;
    } finally {
      const { running, waiting } = this;
      invariant(
        waiting.length === 0 || running === CONCURRENT_CHECKS_MAX,
        'password checks are queued although the concurrency limit is not reached',
        { running, waiting: waiting.length },
      );
      const next = waiting.shift();
      if (next === undefined) this.running--;
      else next();
    }
  }
}

function addToCache(cache: Set<string>, digest: string): void {
  if (cache.size >= CACHED_RESULTS_MAX) cache.clear();
  cache.add(digest);
}
