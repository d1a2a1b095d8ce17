/**
 * A list-then-watch loop on etcd: lists the keys, and then streams the changes after that revision. Every
 * failure, such as a broken stream, compacted history or an unexpected response, is handled the same way:
 * back off, list again, and deliver a full snapshot. A missed change is therefore always recovered.
 *
 * This class calls etcd's `Watch` RPC directly. The watcher in the etcd3 library throws from inside a stream
 * event handler on an unexpected response, and that exception cannot be caught.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { StoreChange, StoreView, Watch, WatchHandlers } from '../store.js';

interface WatchResponse {
  readonly created: boolean;
  readonly canceled: boolean;
  readonly cancel_reason: string;
  readonly events: readonly {
    readonly type: string;
    readonly kv: { readonly key: Buffer; readonly value: Buffer; readonly mod_revision: string };
  }[];
}

interface WatchStream {
  on(event: 'data', run: (response: WatchResponse) => void): unknown;
  on(event: 'error', run: (error: Error) => void): unknown;
  on(event: 'end', run: () => void): unknown;
  write(request: object): void;
  cancel(): void;
}

interface EtcdWatchOptions {
  readonly env: Env;
  list(): Promise<StoreView>;
  openStream(): Promise<unknown>;
  readonly range: { readonly key: Buffer; readonly range_end: Buffer };
  decodeKey(key: Buffer): string;
  onClosed(): void;
}

const BACKOFF_FIRST_MS = 100;
const BACKOFF_MAX_MS = 5000;

export class EtcdWatch implements Watch {
  private stream: WatchStream | undefined;
  private timer: Timer | undefined;
  private backoffMs = BACKOFF_FIRST_MS;
  private closed = false;

  constructor(
    private readonly handlers: WatchHandlers,
    private readonly options: EtcdWatchOptions,
  ) {
    this.timer = options.env.after(0, () => void this.start());
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.dropStream();
    this.options.onClosed();
  }

  private async start(): Promise<void> {
    try {
      const view = await this.options.list();
      if (this.closed) return;
      this.handlers.onSnapshot(view);
      const stream = (await this.options.openStream()) as WatchStream;
      if (this.closed) return stream.cancel();
      this.follow(stream, view.revision + 1);
    } catch (error) {
      this.restart(error instanceof Error ? error.message : String(error));
    }
  }

  private follow(stream: WatchStream, startRevision: number): void {
    this.stream = stream;
    const onFailure = (reason: string): void => {
      if (this.stream === stream) this.restart(reason);
    };
    stream.on('error', (error) => onFailure(error.message));
    stream.on('end', () => onFailure('stream ended'));
    stream.on('data', (response) => {
      if (this.stream === stream) this.onResponse(response);
    });
    stream.write({ create_request: { ...this.options.range, start_revision: startRevision } });
  }

  private onResponse(response: WatchResponse): void {
    if (response.canceled) {
      this.restart(`canceled: ${response.cancel_reason || 'history compacted'}`);
      return;
    }
    this.backoffMs = BACKOFF_FIRST_MS;
    if (response.events.length > 0)
      this.handlers.onChanges(response.events.map((event) => this.toStoreChange(event)));
  }

  private toStoreChange(event: WatchResponse['events'][number]): StoreChange {
    const key = this.options.decodeKey(event.kv.key);
    const revision = Number(event.kv.mod_revision);
    if (event.type === 'Delete') return { kind: 'delete', key, revision };
    return { kind: 'put', record: { key, value: event.kv.value.toString(), revision } };
  }

  private restart(reason: string): void {
    this.dropStream();
    if (this.closed) return;
    this.options.env.log.warn('etcd watch interrupted', { why: reason, retryMs: this.backoffMs });
    this.timer?.cancel();
    this.timer = this.options.env.after(this.backoffMs, () => void this.start());
    this.backoffMs = Math.min(this.backoffMs * 2, BACKOFF_MAX_MS);
  }

  private dropStream(): void {
    const stream = this.stream;
    this.stream = undefined;
    stream?.cancel();
  }
}
