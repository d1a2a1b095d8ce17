/**
 * Which of several PMs leads. The store's campaign decides; the fence it gives goes into every write.
 *
 * While the store is unreachable no PM can be elected, and the last leader keeps serving nodes from memory. It sends them to another PM only when
 * that one is known to lead.
 */

import type { Env, Timer } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import { type Campaign, LEADER_KEY, type MetadataStore, type StoreCompare } from './store.js';

export interface LeadershipOptions {
  readonly store: MetadataStore;
  readonly env: Env;
  /** Where others reach this PM's gRPC. */
  readonly address: string;
  /** Called on election, to read what former leaders wrote. Rejects when the store fails; called again while this PM leads. */
  initialize(): Promise<void>;
  /** Called when this PM wins or loses leadership, and when another leader becomes known. */
  onChange(): void;
}

const INITIALIZE_RETRY_MS = 500;

export class Leadership {
  private readonly campaign: Campaign;
  private heldFence: StoreCompare | undefined;
  private isInitialized = false;
  private knownLeader: string | undefined;
  /** The leader that other managers have named while the store names none (health/leader-search.ts). */
  private discoveredLeader: string | undefined;
  private timer: Timer | undefined;

  constructor(private readonly options: LeadershipOptions) {
    const { store, env, address } = options;
    this.campaign = store.campaign(address, {
      onElected: (fence) => {
        // Revision 0 would ask for the key to be absent, and fence nothing.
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

  /** The compare that every write must carry; undefined while this PM doesn't lead. */
  fence(): StoreCompare | undefined {
    return this.heldFence;
  }

  /** True once this PM is elected and has read all that former leaders wrote. */
  get isLeading(): boolean {
    return this.heldFence !== undefined && this.isInitialized;
  }

  /** Address of the leading PM, if it is another one. */
  get otherLeader(): string | undefined {
    if (this.heldFence !== undefined) return undefined;
    return this.knowsLeader ? this.knownLeader : this.discoveredLeader;
  }

  /** Whether the store has elected this PM, or names another one. */
  get knowsLeader(): boolean {
    return (
      this.heldFence !== undefined || (this.knownLeader ?? this.options.address) !== this.options.address
    );
  }

  /** This PM's address while it leads. */
  get leadingAddress(): string | undefined {
    return this.isLeading ? this.options.address : undefined;
  }

  setDiscoveredLeader(address: string | undefined): void {
    const other = address === this.options.address ? undefined : address;
    if (this.knowsLeader || other === this.discoveredLeader) return;
    this.discoveredLeader = other;
    this.options.onChange();
  }

  /** Why the metadata can't be changed now; undefined if it can, here or at the leading PM. */
  get unavailableReason(): string | undefined {
    const { unavailableReason } = this.options.store;
    if (unavailableReason !== undefined) return unavailableReason;
    return this.isLeading || this.otherLeader !== undefined
      ? undefined
      : 'no placement manager (PM) leader is elected';
  }

  /** Gives up leadership at once, so that the next PM need not wait for the lease to expire. */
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
