/**
 * One watch on etcd: a list, then a stream of the changes after it. Every failure (a broken stream, compacted history, an
 * unexpected answer) is handled in one way: wait, list anew, report the whole. So a missed change can't stay missed.
 *
 * It uses etcd's Watch call itself. etcd3's watcher throws from inside a stream's events when it doesn't expect an answer, and
 * nothing could catch that.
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
  on(event: 'data', run: (answer: WatchResponse) => void): unknown;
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
  nameOf(key: Buffer): string;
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
    this.timer = options.env.after(0, () => void this.begin());
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.dropStream();
    this.options.onClosed();
  }

  private async begin(): Promise<void> {
    try {
      const view = await this.options.list();
      if (this.closed) return;
      this.handlers.onSnapshot(view);
      const stream = (await this.options.openStream()) as WatchStream;
      if (this.closed) return stream.cancel();
      this.follow(stream, view.revision + 1);
    } catch (error) {
      this.beginAgain(error instanceof Error ? error.message : String(error));
    }
  }

  private follow(stream: WatchStream, startRevision: number): void {
    this.stream = stream;
    const broken = (why: string): void => {
      if (this.stream === stream) this.beginAgain(why);
    };
    stream.on('error', (error) => broken(error.message));
    stream.on('end', () => broken('stream ended'));
    stream.on('data', (answer) => {
      if (this.stream === stream) this.take(answer);
    });
    stream.write({ create_request: { ...this.options.range, start_revision: startRevision } });
  }

  private take(answer: WatchResponse): void {
    if (answer.canceled) {
      this.beginAgain(`canceled: ${answer.cancel_reason || 'history compacted'}`);
      return;
    }
    this.backoffMs = BACKOFF_FIRST_MS;
    if (answer.events.length > 0) this.handlers.onChanges(answer.events.map((event) => this.change(event)));
  }

  private change(event: WatchResponse['events'][number]): StoreChange {
    const key = this.options.nameOf(event.kv.key);
    const revision = Number(event.kv.mod_revision);
    if (event.type === 'Delete') return { kind: 'delete', key, revision };
    return { kind: 'put', record: { key, value: event.kv.value.toString(), revision } };
  }

  private beginAgain(why: string): void {
    this.dropStream();
    if (this.closed) return;
    this.options.env.log.warn('etcd watch interrupted', { why, retryMs: this.backoffMs });
    this.timer?.cancel();
    this.timer = this.options.env.after(this.backoffMs, () => void this.begin());
    this.backoffMs = Math.min(this.backoffMs * 2, BACKOFF_MAX_MS);
  }

  private dropStream(): void {
    const stream = this.stream;
    this.stream = undefined;
    stream?.cancel();
  }
}
