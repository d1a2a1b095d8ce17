/**
 * Distributes Lua scripts and function libraries to the slots (shards) of a table (a Redis database). Each
 * slot stores its own scripts and libraries, but clients expect them to behave as on a single Redis server,
 * regardless of the node and slot in which they are called.
 *
 * Scripts: a slot can run a script that it has stored (SCRIPT LOAD) or that arrives as text. This node caches
 * the texts that its clients send with EVAL. When a cached script is called by digest, the node sends its
 * text to the slot and meanwhile loads it into all slots of the table. If neither the slot nor this node
 * knows a digest, the client gets NOSCRIPT and resends the text.
 *
 * Functions: a transaction changes the libraries of all slots (`commands/scripts/shared-libraries.ts`). In a mixed
 * cluster, a change goes to the table's first slot instead, and is copied to the others before the client gets its
 * reply. An interrupted change is completed by the next change, or by the first call that does not find its function.
 */

import { PARTS_LEVEL } from '../../cluster/features.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { isWrite, type Request, resolveCommand } from '../../commands/core/command-table.js';
import { declaresFlag } from '../../commands/scripts/script.js';
import { array, type ErrorKind, integer, type Reply } from '../../resp/reply.js';
import type { MemoryAccount } from '../../runtime/memory/account.js';
import type { MemoryTree } from '../../runtime/memory/tree.js';
import { unpooledCopy } from '../../util/bytes.js';
import { sha1Hex } from '../../util/hashes.js';
import { outcomeToReply } from '../routing/error-replies.js';
import { sendToSlots } from '../routing/send-to-slots.js';
import type { SessionQueue } from '../routing/session-queue.js';

type Groups = TableInfo['groups'];
type OnReply = (reply: Reply) => void;
/** Runs a request on the slots of its table. */
export type Dispatch = (request: Request, respond: OnReply) => void;

const TRACKED_LOADS_MAX = 10_000;
/**
 * Maximum attempts at a SCRIPT LOAD whose outcome remains unknown. This is enough for failed leaders to be
 * replaced.
 */
const LOAD_ATTEMPTS_MAX = 4;
/** Maximum rounds of copying the libraries while other clients keep changing them. */
const LIBRARY_SYNC_ROUNDS_MAX = 8;

export class ScriptManager {
  private queue: SessionQueue | undefined;
  /** Script texts from clients, by digest, least recently used first. */
  private readonly texts = new Map<string, Buffer>();
  private readonly textAccount: MemoryAccount;
  /**
   * The most recently used text. Most clients repeat one script, and hashing it costs more than routing it.
   */
  private lastText: Buffer | undefined;
  /** Scripts that this node has loaded into all slots of a table, keyed by `tableId digest`. */
  private readonly loaded = new Set<string>();
  /**
   * Scripts that this node has started to load, keyed like `loaded`. Loading is repeated only if a slot was
   * unavailable, because the slots may have no space for the script.
   */
  private readonly loadAttempted = new Set<string>();
  /** The libraries that this node last copied to all slots, by table id. */
  private readonly syncedLibraries = new Map<number, Buffer>();

  /** `createQueue` creates a request queue that only this class uses. */
  constructor(
    memory: MemoryTree,
    private readonly createQueue: () => SessionQueue,
    private readonly featureLevel: () => number,
  ) {
    this.textAccount = memory.scriptTexts;
  }

  /** Number and total size of the cached script texts. */
  get cacheStats(): { readonly count: number; readonly bytes: number } {
    return { count: this.texts.size, bytes: this.textAccount.usedBytes };
  }

  /**
   * Rewrites a script call. EVALSHA becomes EVAL if the slots may not have the script, and a `no-writes`
   * script becomes a read-only call.
   */
  rewriteCall(request: Request, table: TableInfo): Request {
    const { tableId } = table;
    const { spec, argv } = request;
    const script = argv[1]!;
    const scriptSpec = spec.scripts;
    if (scriptSpec?.kind !== 'call') return request;
    if (scriptSpec.identifiedBy === 'text') {
      this.cacheText(script);
      // A script flagged `no-writes` runs as a read, without a log entry.
      const isReadOnly = scriptSpec.readOnlyCommand !== undefined && declaresFlag(script, 'no-writes');
      return (isReadOnly && buildCall(scriptSpec.readOnlyCommand!, script, request)) || request;
    }
    if (scriptSpec.textCommand === undefined) return request;
    const digest = script.toString('latin1').toLowerCase();
    const text = this.texts.get(digest);
    const name = `${tableId} ${digest}`;
    if (text === undefined || this.loaded.has(name)) return request;
    void this.load(name, text, table);
    return buildCall(scriptSpec.textCommand, text, request) ?? request;
  }

  run(original: Request, table: TableInfo, dispatch: Dispatch, respond: OnReply): void {
    const request = this.rewriteCall(original, table);
    const { spec, argv } = request;
    switch (spec.scripts?.kind) {
      case 'call':
        return this.call(request, spec.scripts.identifiedBy, table, dispatch, respond);
      case 'load':
        return this.loadWithRetry(request, dispatch, respond, LOAD_ATTEMPTS_MAX);
      case 'exists':
        return dispatch(request, (reply) => respond(this.addCachedScripts(argv, reply)));
      case 'flush':
        this.clearCache();
        break;
      case 'libraries':
        if (isWrite(spec) && this.copiesLibraries(table))
          return dispatch(request, (reply) => void this.afterLibraryChange(table, reply).then(respond));
    }
    dispatch(request, respond);
  }

  /** Completes a command that has run in a transaction, which reaches the slots without `run`. Returns its reply. */
  afterTransaction({ spec, argv }: Request, table: TableInfo, reply: Reply): Reply | Promise<Reply> {
    const kind = spec.scripts?.kind;
    if (kind === 'call') this.markUnloadedIfMissing(argv, table, reply);
    if (kind === 'exists') return this.addCachedScripts(argv, reply);
    if (kind === 'flush') this.clearCache();
    const isChange = kind === 'libraries' && isWrite(spec) && this.copiesLibraries(table);
    return isChange ? this.afterLibraryChange(table, reply) : reply;
  }

  /**
   * Runs a script or function. If the slot lacks the function, copies the libraries to all slots and retries
   * once.
   */
  private call(
    request: Request,
    by: 'text' | 'digest' | 'function',
    table: TableInfo,
    dispatch: Dispatch,
    respond: OnReply,
  ): void {
    dispatch(request, (reply) => {
      if (by === 'digest') this.markUnloadedIfMissing(request.argv, table, reply);
      if (by !== 'function' || !this.copiesLibraries(table) || !isError(reply, 'noFunction'))
        return respond(reply);
      void this.syncLibraries(table, false).then((isDone) => {
        if (isDone) dispatch(request, respond);
        else respond(reply);
      });
    });
  }

  private copiesLibraries({ slots }: TableInfo): boolean {
    return slots > 1 && this.featureLevel() < PARTS_LEVEL;
  }

  private async afterLibraryChange(table: TableInfo, reply: Reply): Promise<Reply> {
    const isDone = await this.syncLibraries(table, true);
    return isDone || reply.kind === 'error' ? reply : outcomeToReply({ kind: 'unknown', reason: 'partial' });
  }

  /** Retries SCRIPT LOAD after an unknown outcome, which is safe because loading is idempotent. */
  private loadWithRetry(request: Request, dispatch: Dispatch, respond: OnReply, attemptsLeft: number): void {
    dispatch(request, (reply) => {
      if (attemptsLeft > 1 && isError(reply, 'uncertain'))
        this.loadWithRetry(request, dispatch, respond, attemptsLeft - 1);
      else respond(reply);
    });
  }

  private cacheText(text: Buffer): void {
    if (this.lastText?.equals(text)) return;
    const digest = sha1Hex(text);
    const cached = this.texts.get(digest);
    if (cached === undefined) this.textAccount.add(text.length);
    this.texts.delete(digest);
    // Copy the text, because the request's buffer may be a slice of a much larger one.
    this.lastText = cached ?? unpooledCopy(text);
    this.texts.set(digest, this.lastText);
    for (const [oldest, { length }] of this.texts) {
      if (!this.textAccount.isOverLimit) break;
      this.texts.delete(oldest);
      this.textAccount.add(-length);
    }
  }

  /**
   * Marks a script for reloading if a slot replied NOSCRIPT, for example because of a SCRIPT FLUSH on
   * another node.
   */
  private markUnloadedIfMissing(argv: Args, { tableId }: TableInfo, reply: Reply): void {
    if (!isError(reply, 'noScript')) return;
    const name = `${tableId} ${digestOf(argv)}`;
    this.loaded.delete(name);
    this.loadAttempted.delete(name);
  }

  private clearCache(): void {
    this.lastText = undefined;
    this.texts.clear();
    this.textAccount.set(0);
    this.loaded.clear();
    this.loadAttempted.clear();
  }

  /** Loads a script into all slots of a table. Until that succeeds, calls carry the text. */
  private async load(name: string, text: Buffer, table: TableInfo): Promise<void> {
    if (this.loadAttempted.has(name)) return;
    if (this.loadAttempted.size >= TRACKED_LOADS_MAX) {
      this.loadAttempted.clear();
      this.loaded.clear();
    }
    this.loadAttempted.add(name);
    const argv = [Buffer.from('SCRIPT'), Buffer.from('LOAD'), text];
    const replies = await this.sendToGroups(table, argv, (groups) => groups);
    if (replies.every((reply) => reply.kind === 'bulk')) this.loaded.add(name);
    else if (replies.some(isTransientError)) this.loadAttempted.delete(name);
  }

  /**
   * Adjusts the reply of SCRIPT EXISTS. A script that this node has cached counts as present, even if no slot
   * has it yet.
   */
  private addCachedScripts(argv: Args, reply: Reply): Reply {
    if (reply.kind !== 'array') return reply;
    const isKnown = (at: number): boolean => this.texts.has(argv[at + 2]!.toString('latin1').toLowerCase());
    return array(reply.items.map((item, at) => (isKnown(at) ? integer(1) : item)));
  }

  /**
   * Copies the first slot's libraries to the other slots. Returns false if that fails, or if this node has
   * already copied the same libraries. If `isChanged` is set, the libraries are copied even in that case.
   */
  private async syncLibraries(table: TableInfo, isChanged: boolean): Promise<boolean> {
    const { tableId } = table;
    const dump = ['FUNCTION', 'DUMP'].map((arg) => Buffer.from(arg));
    let lastSynced = isChanged ? undefined : this.syncedLibraries.get(tableId);
    for (let round = 0; round < LIBRARY_SYNC_ROUNDS_MAX; round++) {
      const [reply] = await this.sendToGroups(table, dump, (groups) => groups.slice(0, 1));
      if (reply?.kind !== 'bulk') return false;
      if (lastSynced?.equals(reply.bytes)) return round > 0;
      const argv = [Buffer.from('FUNCTION'), Buffer.from('RESTORE'), reply.bytes, Buffer.from('FLUSH')];
      const replies = await this.sendToGroups(table, argv, (groups) => groups.slice(1));
      if (replies.some(({ kind }) => kind === 'error')) return false;
      lastSynced = unpooledCopy(reply.bytes);
      this.syncedLibraries.set(tableId, lastSynced);
    }
    return false;
  }

  /** Sends a command to the Raft groups that `choose` selects from those of the table. */
  private async sendToGroups(
    table: TableInfo,
    argv: Args,
    choose: (groups: Groups) => Groups,
  ): Promise<readonly Reply[]> {
    this.queue ??= this.createQueue();
    const request = resolveCommand(argv);
    const kind = request.kind === 'request' && isWrite(request.spec) ? 'write' : 'read';
    const results = await sendToSlots(this.queue, table, kind, ({ groups }) =>
      choose(groups).map(({ groupId }) => ({ groupId, argv })),
    );
    return results.map(({ outcome }) => outcomeToReply(outcome));
  }
}

function buildCall(name: string, text: Buffer, original: Request): Request | undefined {
  const request = resolveCommand([Buffer.from(name), text, ...original.argv.slice(2)]);
  if (request.kind !== 'request') return undefined;
  request.original = original;
  return request;
}

/**
 * Returns whether the reply is an error of this kind. `why` is the machine-readable kind of an error reply.
 */
function isError(reply: Reply, reason: ErrorKind): boolean {
  return reply.kind === 'error' && reply.why === reason;
}

function isTransientError(reply: Reply): boolean {
  return reply.kind === 'error' && /^(CLUSTERDOWN|TRYAGAIN|UNCERTAIN) /.test(reply.text);
}

function digestOf(argv: Args): string {
  return argv[1]!.toString('latin1').toLowerCase();
}
