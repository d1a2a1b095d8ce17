/** The memory accounts of a node. `node/config/memory-limits.ts` derives their limits from the settings. */
import { MemoryAccount } from './account.js';

const SCRIPTS_BYTES_MAX = 64 * 1024 * 1024;
const SCRIPT_CACHE_BYTES_MAX = 64 * 1024 * 1024;
const SCRIPT_TEXTS_BYTES_MAX = 16 * 1024 * 1024;
const LIBRARY_STATE_BYTES_MAX = 32 * 1024 * 1024;
const PUBSUB_BACKLOG_BYTES_MAX = 16 * 1024 * 1024;

export interface AccountStatus {
  readonly name: string;
  /** Empty for the root. */
  readonly parent: string;
  readonly usedBytes: number;
  readonly peakBytes: number;
  /** 0 if only its ancestors limit the account. */
  readonly limitBytes: number;
  readonly rejections: number;
}

export class MemoryTree {
  readonly root = new MemoryAccount('node');
  readonly overhead = new MemoryAccount('overhead', this.root);
  readonly pool = new MemoryAccount('pool', this.root);
  readonly tableIndexes = new MemoryAccount('table-indexes', this.root);
  readonly writeBuffer = new MemoryAccount('write-buffer', this.root);
  readonly raftLog = new MemoryAccount('raft-log', this.root);
  readonly scripts = new MemoryAccount('scripts', this.root, SCRIPTS_BYTES_MAX);
  readonly scriptCache = new MemoryAccount('script-cache', this.root, SCRIPT_CACHE_BYTES_MAX);
  readonly scriptTexts = new MemoryAccount('script-texts', this.root, SCRIPT_TEXTS_BYTES_MAX);
  readonly libraryState = new MemoryAccount('library-state', this.root, LIBRARY_STATE_BYTES_MAX);

  readonly searchCache = new MemoryAccount('search-cache', this.root);
  readonly searchBuffer = new MemoryAccount('search-buffer', this.root);
  readonly searchMerges = new MemoryAccount('search-merges', this.root);
  readonly vectorIndexes = new MemoryAccount('vector-indexes', this.root);
  readonly accessHistory = new MemoryAccount('access-history', this.root);
  readonly retainedReplies = new MemoryAccount('retained-replies', this.root);
  readonly pubsubBacklog = new MemoryAccount('pubsub-backlog', this.root, PUBSUB_BACKLOG_BYTES_MAX);
  readonly pubsubDeliveries = new MemoryAccount('pubsub-deliveries', this.root, PUBSUB_BACKLOG_BYTES_MAX);

  /** This and `peers` return to zero when the node has no clients and no transfers. */
  readonly clients = new MemoryAccount('clients', this.root);
  readonly input = new MemoryAccount('input', this.clients);
  readonly replies = new MemoryAccount('replies', this.clients);
  readonly subscribers = new MemoryAccount('subscribers', this.clients);
  readonly transactions = new MemoryAccount('transactions', this.clients);
  readonly transactionValues = new MemoryAccount('transaction-values', this.clients);
  readonly tracking = new MemoryAccount('tracking', this.clients);
  readonly queries = new MemoryAccount('queries', this.clients);
  readonly cursors = new MemoryAccount('cursors', this.clients);

  readonly peers = new MemoryAccount('peers', this.root);
  readonly peerRequests = new MemoryAccount('peer-requests', this.peers);
  readonly repliesToPeers = new MemoryAccount('replies-to-peers', this.peers);
  readonly repliesFromPeers = new MemoryAccount('replies-from-peers', this.peers);
  readonly sendQueues = new MemoryAccount('send-queues', this.peers);
  readonly snapshots = new MemoryAccount('snapshots', this.peers);

  /** Lists the accounts, each before its children. */
  list(account = this.root): AccountStatus[] {
    const { name, parent, usedBytes, peakBytes, rejections, children } = account;
    const limitBytes = Number.isFinite(account.limitBytes) ? Math.floor(account.limitBytes) : 0;
    const status = { name, parent: parent?.name ?? '', usedBytes, peakBytes, limitBytes, rejections };
    return [status, ...children.flatMap((child) => this.list(child))];
  }
}
