/**
 * Leader election for the placement manager (PM), using one etcd key that is attached to a lease. The PM that
 * creates the key is the leader until the lease expires or the key is deleted.
 *
 * A leader that was paused for longer than its lease may still believe that it leads. This is harmless,
 * because every write is fenced by the key's revision. If the key is deleted manually, or a restore replaces
 * it with another PM's key, the watch reports the change and the campaign starts again.
 */
import type { Etcd3, Lease } from 'etcd3';
import type { Env, Timer } from '../../runtime/env.js';
import {
  type Campaign,
  type CampaignHandlers,
  LEADER_KEY,
  type MetadataStore,
  type StoreRecord,
  type Watch,
} from '../store.js';
import { withStoreErrors } from './etcd-client.js';

const RETRY_FIRST_MS = 200;
const RETRY_MAX_MS = 3000;

export class EtcdCampaign implements Campaign {
  private readonly watch: Watch;
  private lease: Lease | undefined;
  /** The revision of this PM's leader key, or undefined if this PM is not the leader. */
  private electedRevision: number | undefined;
  private attempting = false;
  /** True if, according to the watch, no PM holds the key. */
  private vacant = false;
  private resigned = false;
  private retryMs = RETRY_FIRST_MS;
  private timer: Timer | undefined;

  constructor(
    store: MetadataStore,
    private readonly client: Etcd3,
    private readonly env: Env,
    private readonly prefix: string,
    private readonly leaseSeconds: number,
    private readonly candidate: string,
    private readonly handlers: CampaignHandlers,
  ) {
    this.watch = store.watch(LEADER_KEY, {
      onSnapshot: (view) => this.observe(view.records.find(({ key }) => key === LEADER_KEY)),
      onChanges: (changes) => {
        const last = changes.at(-1)!;
        this.observe(last.kind === 'put' ? last.record : undefined);
      },
    });
  }

  async resign(): Promise<void> {
    this.resigned = true;
    this.watch.close();
    this.timer?.cancel();
    const lease = this.lease;
    this.lease = undefined;
    this.electedRevision = undefined;
    // If etcd is unreachable, the lease expires on its own.
    await lease?.revoke().catch(() => undefined);
  }

  private observe(holder: StoreRecord | undefined): void {
    if (this.resigned) return;
    this.vacant = holder === undefined;
    this.handlers.onLeader(holder?.value);
    if (this.electedRevision !== undefined && holder?.revision !== this.electedRevision) {
      if (holder === undefined || holder.revision > this.electedRevision)
        this.loseLeadership('the leader key in etcd was deleted or replaced');
    }
    this.attempt();
  }

  private attempt(): void {
    if (!this.vacant || this.attempting || this.resigned || this.electedRevision !== undefined) return;
    this.attempting = true;
    this.timer?.cancel();
    void this.tryOnce()
      .catch((error: unknown) => {
        this.env.log.warn('PM leader election attempt failed; will retry', {
          why: String(error),
          retryMs: this.retryMs,
        });
        this.dropLease();
      })
      .finally(() => {
        this.attempting = false;
        // The key may have been deleted during the attempt.
        if (this.electedRevision === undefined) this.retryLater();
      });
  }

  private async tryOnce(): Promise<void> {
    const lease = this.newLease();
    const leaseId = await withStoreErrors(() => lease.grant());
    const key = Buffer.from(this.prefix + LEADER_KEY);
    const reply = await withStoreErrors(() =>
      this.client.kv.txn({
        compare: [{ key, target: 'Create', result: 'Equal', create_revision: 0 }],
        success: [{ request_put: { key, value: Buffer.from(this.candidate), lease: leaseId } }],
      }),
    );
    if (this.resigned || this.lease !== lease) return void lease.revoke().catch(() => undefined);
    // Another PM won the election. The watch reports when its key is deleted.
    if (!reply.succeeded) return this.dropLease();
    this.retryMs = RETRY_FIRST_MS;
    this.electedRevision = Number(reply.header.revision);
    this.handlers.onElected({ key: LEADER_KEY, revision: this.electedRevision });
  }

  private newLease(): Lease {
    this.dropLease();
    const lease = this.client.lease(this.leaseSeconds);
    lease.on('lost', (error) => {
      if (this.lease !== lease) return;
      this.lease = undefined;
      this.loseLeadership(`etcd lease lost: ${error.message}`);
    });
    this.lease = lease;
    return lease;
  }

  private loseLeadership(reason: string): void {
    if (this.electedRevision === undefined) return;
    this.electedRevision = undefined;
    this.dropLease();
    this.handlers.onLost(reason);
  }

  private dropLease(): void {
    const lease = this.lease;
    this.lease = undefined;
    void lease?.revoke().catch(() => undefined);
  }

  private retryLater(): void {
    if (this.resigned || !this.vacant) return;
    this.timer?.cancel();
    this.timer = this.env.after(this.retryMs, () => this.attempt());
    this.retryMs = Math.min(this.retryMs * 2, RETRY_MAX_MS);
  }
}
