/**
 * Leader election among placement managers (PMs). The metadata store runs the election and gives the winner a
 * fencing token, which every metadata write must include.
 *
 * While the store is unreachable, no PM can be elected, and the last leader keeps serving nodes from memory.
 * It redirects nodes to another PM only when that PM is known to be the leader.
 */

import type { Env, Timer } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { type Campaign, LEADER_KEY, type MetadataStore, type StoreCompare } from './store.js';

export interface LeadershipOptions {
  readonly store: MetadataStore;
  readonly env: Env;
  /** The address at which other processes reach this PM's gRPC port. */
  readonly address: string;
  /**
   * Called after an election to read what previous leaders wrote. Rejects if the store fails, and is then
   * retried for as long as this PM is the leader.
   */
  initialize(): Promise<void>;
  /** Called when this PM gains or loses leadership, and when another leader becomes known. */
  onChange(): void;
}

const INITIALIZE_RETRY_MS = 500;

export class Leadership {
  private readonly campaign: Campaign;
  private heldFence: StoreCompare | undefined;
  private isInitialized = false;
  private knownLeader: string | undefined;
  /**
   * The leader that other PMs reported while the store did not identify one (`pm/health/leader-search.ts`).
   */
  private discoveredLeader: string | undefined;
  private timer: Timer | undefined;

  constructor(private readonly options: LeadershipOptions) {
    const { store, env, address } = options;
    this.campaign = store.campaign(address, {
      onElected: (fence) => {
        // Revision 0 would only require the key to be absent, which fences nothing.
        invariant(
          fence.key === LEADER_KEY && fence.revision > 0,
          'elected PM leader without a valid fencing token',
          { fence },
        );
        invariant(this.heldFence === undefined, 'elected PM leader while already the leader', {
          held: this.heldFence,
          fence,
        });
        env.log.info('became PM leader', { address });
        this.heldFence = fence;
        this.discoveredLeader = undefined;
        void this.initialize(fence);
      },
      onLost: (reason) => {
        env.log.warn('lost PM leadership', { why: reason });
        this.heldFence = undefined;
        this.isInitialized = false;
        options.onChange();
      },
      onLeader: (candidate) => {
        this.knownLeader = candidate;
        if (this.knowsLeader) this.discoveredLeader = undefined;
        options.onChange();
      },
    });
  }

  /**
   * Returns the fencing comparison that every write must include, or undefined if this PM is not the leader.
   */
  fence(): StoreCompare | undefined {
    return this.heldFence;
  }

  /** True once this PM has been elected and has read everything that previous leaders wrote. */
  get isLeading(): boolean {
    return this.heldFence !== undefined && this.isInitialized;
  }

  /** The address of the PM leader, if that is a different PM. */
  get otherLeader(): string | undefined {
    if (this.heldFence !== undefined) return undefined;
    return this.knowsLeader ? this.knownLeader : this.discoveredLeader;
  }

  /** True if the store has elected this PM, or identifies another PM as the leader. */
  get knowsLeader(): boolean {
    return (
      this.heldFence !== undefined || (this.knownLeader ?? this.options.address) !== this.options.address
    );
  }

  /** This PM's address if it is the leader, and undefined otherwise. */
  get leadingAddress(): string | undefined {
    return this.isLeading ? this.options.address : undefined;
  }

  setDiscoveredLeader(address: string | undefined): void {
    const other = address === this.options.address ? undefined : address;
    if (this.knowsLeader || other === this.discoveredLeader) return;
    this.discoveredLeader = other;
    this.options.onChange();
  }

  /**
   * The reason why the metadata cannot be changed now. Undefined if this PM or the PM leader can change it.
   */
  get unavailableReason(): string | undefined {
    const { unavailableReason } = this.options.store;
    if (unavailableReason !== undefined) return unavailableReason;
    return this.isLeading || this.otherLeader !== undefined
      ? undefined
      : 'no placement manager (PM) leader is elected';
  }

  /** Resigns leadership immediately, so that the next PM does not have to wait for the lease to expire. */
  async resign(): Promise<void> {
    this.timer?.cancel();
    this.heldFence = undefined;
    this.isInitialized = false;
    await this.campaign.resign();
  }

  private async initialize(fence: StoreCompare): Promise<void> {
    try {
      await this.options.initialize();
      if (this.heldFence !== fence) return;
      this.isInitialized = true;
      this.options.onChange();
    } catch (error) {
      this.options.env.log.warn('failed to load the cluster metadata after the election', {
        why: String(error),
      });
      if (this.heldFence !== fence) return;
      this.timer = this.options.env.after(INITIALIZE_RETRY_MS, () => void this.initialize(fence));
    }
  }
}
