/**
 * The etcd implementation of the metadata store of the placement manager (PM). All keys are under one prefix.
 * Failures are handled as follows:
 *
 * - If etcd is down or slow, calls reject with a `StoreError` after `callTimeoutMs`, and the caller decides
 *   what to do. No event handler throws, and the process keeps running.
 * - If a stream breaks or the history is compacted, the watch lists the keys again and resumes
 *   (`pm/stores/etcd-watch.ts`).
 * - If a connection is reset, the next call opens a new one. The etcd3 library's circuit breaker is disabled
 *   (`pm/stores/etcd-client.ts`). It avoids a host for 5 seconds after three failures, a single reset causes
 *   more than three, and the lease would expire in the meantime.
 * - Responses are limited in size, so lists are read in pages that all use the same revision.
 * - If etcd rejects a write because it is out of space or the request is too large, the error explains what
 *   to do.
 * - If the lease expires while etcd is unreachable, this PM loses leadership and campaigns again
 *   (`pm/stores/etcd-campaign.ts`).
 *
 * The etcd3 library retries a call whose response was lost. A retried transaction then conflicts with its own
 * first attempt, so `conflict` does not prove that nothing was written. The catalog handles this by tagging
 * each commit with an id and reading it back (`pm/catalog.ts`).
 */

import { Etcd3 } from 'etcd3';
import type { Env } from '../../runtime/env.js';
import { pushAll } from '../../util/lists.js';
import type {
  Campaign,
  CampaignHandlers,
  MetadataStore,
  StoreCompare,
  StoreRecord,
  StoreView,
  StoreWrite,
  TxnResult,
  Watch,
  WatchHandlers,
} from '../store.js';
import { EtcdCampaign } from './etcd-campaign.js';
import { clientOptions, type EtcdStoreOptions, withStoreErrors } from './etcd-client.js';
import { EtcdWatch } from './etcd-watch.js';

const UNREACHABLE_PATTERN = /UNAVAILABLE|DEADLINE_EXCEEDED|No connection|ECONN|timed out|deadline/i;

/** etcd's request limit keeps records below 1.5 MiB, so a page stays below `RECEIVE_BYTES_MAX`. */
const PAGE_RECORDS = 32;

export class EtcdStore implements MetadataStore {
  /**
   * The reason why the last call failed, or undefined if it succeeded. This stays up to date because the
   * watches keep retrying while etcd is unreachable.
   */
  unavailableReason: string | undefined;
  private readonly client: Etcd3;
  private readonly env: Env;
  private readonly prefix: string;
  private readonly leaseSeconds: number;
  private readonly watches = new Set<EtcdWatch>();

  constructor(private readonly options: EtcdStoreOptions) {
    this.env = options.env;
    this.prefix = options.prefix;
    this.leaseSeconds = options.leaseSeconds ?? 5;
    this.client = new Etcd3(clientOptions(options));
  }

  async get(key: string): Promise<StoreRecord | undefined> {
    const response = await this.request(() => this.client.kv.range({ key: this.encodeKey(key) }));
    return response.kvs.map((kv) => this.toRecord(kv))[0];
  }

  async list(prefix: string): Promise<StoreView> {
    const end = prefixEnd(this.encodeKey(prefix));
    const records: StoreRecord[] = [];
    let key = this.encodeKey(prefix);
    for (let revision: string | undefined; ;) {
      const range = { key, range_end: end, limit: PAGE_RECORDS, ...(revision !== undefined && { revision }) };
      const response = await this.request(() => this.client.kv.range(range));
      revision ??= response.header.revision;
      pushAll(
        records,
        response.kvs.map((kv) => this.toRecord(kv)),
      );
      const last = response.kvs.at(-1);
      if (!response.more || last === undefined) return { revision: Number(revision), records };
      key = Buffer.concat([last.key, Buffer.alloc(1)]);
    }
  }

  async txn(compares: readonly StoreCompare[], writes: readonly StoreWrite[]): Promise<TxnResult> {
    const response = await this.request(() =>
      this.client.kv.txn({
        compare: compares.map(({ key, revision }) => ({
          key: this.encodeKey(key),
          target: 'Mod' as const,
          result: 'Equal' as const,
          mod_revision: revision,
        })),
        success: writes.map((write) =>
          write.kind === 'put'
            ? { request_put: { key: this.encodeKey(write.key), value: Buffer.from(write.value) } }
            : { request_delete_range: { key: this.encodeKey(write.key) } },
        ),
      }),
    );
    return response.succeeded
      ? { kind: 'committed', revision: Number(response.header.revision) }
      : { kind: 'conflict' };
  }

  watch(prefix: string, handlers: WatchHandlers): Watch {
    const watch = new EtcdWatch(handlers, {
      env: this.env,
      list: () => this.list(prefix),
      openStream: () => this.client.watchClient.watch(),
      range: { key: this.encodeKey(prefix), range_end: prefixEnd(this.encodeKey(prefix)) },
      decodeKey: (key) => this.decodeKey(key),
      onClosed: () => this.watches.delete(watch),
    });
    this.watches.add(watch);
    return watch;
  }

  campaign(candidate: string, handlers: CampaignHandlers): Campaign {
    return new EtcdCampaign(this, this.client, this.env, this.prefix, this.leaseSeconds, candidate, handlers);
  }

  async close(): Promise<void> {
    for (const watch of [...this.watches]) watch.close();
    this.client.close();
  }

  private async request<Response>(call: () => Promise<Response>): Promise<Response> {
    try {
      const response = await withStoreErrors(call);
      this.unavailableReason = undefined;
      return response;
    } catch (error) {
      const { message } = error as Error;
      const reason = UNREACHABLE_PATTERN.test(message)
        ? 'is not responding'
        : `returned an error: ${message.replace(/^etcd: /, '')}`;
      this.unavailableReason = `etcd at ${this.options.hosts.join(', ').replace(/https?:\/\//g, '')} ${reason}`;
      throw error;
    }
  }

  private encodeKey(key: string): Buffer {
    return Buffer.from(this.prefix + key);
  }

  private decodeKey(key: Buffer): string {
    return key.toString().slice(this.prefix.length);
  }

  private toRecord(kv: { key: Buffer; value: Buffer; mod_revision: string }): StoreRecord {
    return { key: this.decodeKey(kv.key), value: kv.value.toString(), revision: Number(kv.mod_revision) };
  }
}

/** Returns the first key that sorts after all keys with this prefix. */
function prefixEnd(prefix: Buffer): Buffer {
  const end = Buffer.from(prefix);
  end[end.length - 1]! += 1;
  return end;
}
