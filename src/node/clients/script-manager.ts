/**
 * Makes scripts and functions behave as on one server, whichever node and slot they are called in.
 *
 * Scripts: a slot runs what it holds (SCRIPT LOAD), or what comes as text. This node remembers the texts that its clients send with EVAL:
 * called by its digest, such a script goes to its slot as text, and meanwhile it is loaded into all slots of the table. A digest that
 * neither the slot nor this node knows is answered NOSCRIPT, and the client sends the text.
 *
 * Functions: the table's first slot decides what libraries there are, and the others get its copy before the client is answered. A change
 * that was interrupted is completed by the next one, and by the first call that misses its function.
 */

import { createHash } from 'node:crypto';
import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { gate, isWrite, type Request } from '../../commands/core/command-table.js';
import { saysOfItself } from '../../commands/scripts/script.js';
import { array, type ErrorKind, integer, type Reply } from '../../resp/reply.js';
import { invariant } from '../../util/assert.js';
import { replyTo } from '../routing/error-replies.js';
import { askSlots } from '../routing/send-to-slots.js';
import type { SessionQueue } from '../routing/session-queue.js';

type Groups = TableInfo['groups'];
type OnReply = (reply: Reply) => void;
/** Runs a request on the slots of its table. */
export type OnSlots = (request: Request, answer: OnReply) => void;

const TEXT_BYTES_MAX = 16_777_216;
const NAMES_MAX = 10_000;
/** Attempts at a SCRIPT LOAD whose outcome stays unknown: enough for lost leaders to be replaced. */
const LOADS_MAX = 4;
/** Rounds of copying the libraries, while other clients keep changing them. */
const COPIES_MAX = 8;

/** ScriptRoads is cleared when it holds this many scripts. */
const ROADS_MAX = 4096;
/** Names are limited in bytes too, because an EVAL is remembered under its whole text. */
const ROAD_NAMES_BYTES_MAX = 16 * 1024 * 1024;

/** Remembers whether a script needs only the slot of its declared keys (`narrow`) or several (`wide`), by text, digest or function name. */
class ScriptRoads {
  private readonly roads = new Map<string, 'narrow' | 'wide'>();
  private namesBytes = 0;

  get(name: string): 'narrow' | 'wide' | undefined {
    return this.roads.get(name);
  }

  /** A script stays `wide`: with other arguments one slot may do, but running it over several costs little more. */
  set(name: string, road: 'narrow' | 'wide'): void {
    if (this.roads.size >= ROADS_MAX || this.namesBytes > ROAD_NAMES_BYTES_MAX) {
      this.roads.clear();
      this.namesBytes = 0;
    }
    const known = this.roads.get(name);
    if (known === undefined) this.namesBytes += name.length;
    if (known !== 'wide') this.roads.set(name, road);
  }
}

export class SharedScripts {
  readonly roads = new ScriptRoads();
  private queue: SessionQueue | undefined;
  /** Script texts from clients, by digest, least recently used first. */
  private readonly texts = new Map<string, Buffer>();
  private textBytes = 0;
  /** The text used last. Most clients repeat one script, and hashing it costs more than routing it. */
  private newest: Buffer | undefined;
  /** Scripts, as `tableId digest`, that this node has loaded into all slots of the table. */
  private readonly loaded = new Set<string>();
  /** Scripts, named the same way, whose loading was started. It is tried only once, since the slots may have no room. */
  private readonly tried = new Set<string>();
  /** The libraries that this node last gave to all slots of a table. */
  private readonly copied = new Map<number, Buffer>();

  /** `open` creates a queue for this class alone. */
  constructor(private readonly open: () => SessionQueue) {}

  /** The scripts whose texts this node knows. */
  get known(): { readonly count: number; readonly bytes: number } {
    return { count: this.texts.size, bytes: this.textBytes };
  }

  /** Rewrites a script call: EVALSHA gets the text if slots may lack the script, and a `no-writes` script becomes a read-only call. */
  complete(request: Request, table: TableInfo): Request {
    const { tableId } = table;
    const { row, argv } = request;
    const [, script, ...rest] = argv as [Buffer, Buffer, ...Buffer[]];
    const use = row.scripts;
    if (use?.kind !== 'call') return request;
    if (use.by === 'text') {
      this.remember(script);
      // A script flagged `no-writes` runs as a read, without a log entry.
      const mayOnlyRead = use.readingName !== undefined && saysOfItself(script, 'no-writes');
      return (mayOnlyRead && called(use.readingName!, script, rest)) || request;
    }
    if (use.textName === undefined) return request;
    const digest = script.toString('latin1').toLowerCase();
    const text = this.texts.get(digest);
    const name = `${tableId} ${digest}`;
    if (text === undefined || this.loaded.has(name)) return request;
    void this.load(name, text, table);
    return called(use.textName, text, rest) ?? request;
  }

  run(asked: Request, table: TableInfo, onSlots: OnSlots, answer: OnReply): void {
    const request = this.complete(asked, table);
    const { row, argv } = request;
    switch (row.scripts?.kind) {
      case 'call':
        return this.call(request, row.scripts.by, table, onSlots, answer);
      case 'load':
        return this.loadSurely(request, onSlots, answer, LOADS_MAX);
      case 'tell':
        return onSlots(request, (reply) => answer(this.withKnown(argv, reply)));
      case 'forget':
        this.forget();
        break;
      case 'libraries':
        if (isWrite(row) && table.slots > 1) return this.changeLibraries(request, table, onSlots, answer);
    }
    onSlots(request, answer);
  }

  /** Runs a script or function. If the slot lacks the function, copies the libraries to all slots and retries once. */
  private call(
    request: Request,
    by: 'text' | 'digest' | 'function',
    table: TableInfo,
    onSlots: OnSlots,
    answer: OnReply,
  ): void {
    onSlots(request, (reply) => {
      if (by === 'digest' && isError(reply, 'noScript'))
        this.missed(`${table.tableId} ${digestOf(request.argv)}`);
      if (by !== 'function' || table.slots === 1 || !isError(reply, 'noFunction')) return answer(reply);
      void this.copyLibraries(table, false).then((isDone) => {
        if (isDone) onSlots(request, answer);
        else answer(reply);
      });
    });
  }

  private changeLibraries(request: Request, table: TableInfo, onSlots: OnSlots, answer: OnReply): void {
    onSlots(request, (reply) => {
      void this.copyLibraries(table, true).then((isDone) =>
        answer(isDone || reply.kind === 'error' ? reply : replyTo({ kind: 'unknown' })),
      );
    });
  }

  /** Retries SCRIPT LOAD after an unknown outcome, which is safe because loading is idempotent. */
  private loadSurely(request: Request, onSlots: OnSlots, answer: OnReply, left: number): void {
    onSlots(request, (reply) => {
      if (left > 1 && isError(reply, 'uncertain')) this.loadSurely(request, onSlots, answer, left - 1);
      else answer(reply);
    });
  }

  private remember(text: Buffer): void {
    if (this.newest?.equals(text)) return;
    const digest = createHash('sha1').update(text).digest('hex');
    const known = this.texts.get(digest);
    if (known === undefined) this.textBytes += text.length;
    this.texts.delete(digest);
    // Copy the text: the request's buffer may be a slice of a much larger one.
    this.newest = known ?? Buffer.from(text);
    this.texts.set(digest, this.newest);
    for (const [oldest, { length }] of this.texts) {
      if (this.textBytes <= TEXT_BYTES_MAX) break;
      this.texts.delete(oldest);
      this.textBytes -= length;
    }
    const { textBytes } = this;
    invariant(textBytes >= 0 && textBytes <= TEXT_BYTES_MAX, 'the bytes of scripts are miscounted', {
      textBytes,
    });
  }

  /** A slot answered NOSCRIPT, as after a SCRIPT FLUSH on another node: the script must be loaded again. */
  private missed(name: string): void {
    this.loaded.delete(name);
    this.tried.delete(name);
  }

  private forget(): void {
    this.newest = undefined;
    this.texts.clear();
    this.textBytes = 0;
    this.loaded.clear();
    this.tried.clear();
  }

  /** Loads a script into all slots of a table. Until that succeeds, calls carry the text. */
  private async load(name: string, text: Buffer, table: TableInfo): Promise<void> {
    if (this.tried.has(name)) return;
    if (this.tried.size >= NAMES_MAX) {
      this.tried.clear();
      this.loaded.clear();
    }
    this.tried.add(name);
    const argv = [Buffer.from('SCRIPT'), Buffer.from('LOAD'), text];
    const replies = await this.ask(table, argv, (groups) => groups);
    if (replies.every((reply) => reply.kind === 'bulk')) this.loaded.add(name);
  }

  /** SCRIPT EXISTS: a script whose text this node knows counts as present, even if no slot holds it yet. */
  private withKnown(argv: Args, reply: Reply): Reply {
    if (reply.kind !== 'array') return reply;
    const isKnown = (at: number): boolean => this.texts.has(argv[at + 2]!.toString('latin1').toLowerCase());
    return array(reply.items.map((item, at) => (isKnown(at) ? integer(1) : item)));
  }

  /**
   * Copies the first slot's libraries to the others. False if that failed, or if this node had copied the same ones before; with `isChanged` it
   * copies them even then.
   */
  private async copyLibraries(table: TableInfo, isChanged: boolean): Promise<boolean> {
    const { tableId } = table;
    const dump = ['FUNCTION', 'DUMP'].map((word) => Buffer.from(word));
    let before = isChanged ? undefined : this.copied.get(tableId);
    for (let copies = 0; copies < COPIES_MAX; copies++) {
      const [reply] = await this.ask(table, dump, (groups) => groups.slice(0, 1));
      if (reply?.kind !== 'bulk') return false;
      if (before?.equals(reply.bytes)) return copies > 0;
      const argv = [Buffer.from('FUNCTION'), Buffer.from('RESTORE'), reply.bytes, Buffer.from('FLUSH')];
      const replies = await this.ask(table, argv, (groups) => groups.slice(1));
      if (replies.some(({ kind }) => kind === 'error')) return false;
      before = reply.bytes;
      this.copied.set(tableId, before);
    }
    return false;
  }

  /** Sends the command to the groups that `choose` takes of the table's. */
  private async ask(
    table: TableInfo,
    argv: Args,
    choose: (groups: Groups) => Groups,
  ): Promise<readonly Reply[]> {
    this.queue ??= this.open();
    const request = gate(argv);
    const kind = request.kind === 'request' && isWrite(request.row) ? 'write' : 'read';
    const answers = await askSlots(this.queue, table, kind, ({ groups }) =>
      choose(groups).map(({ groupId }) => ({ groupId, argv })),
    );
    return answers.map(({ outcome }) => replyTo(outcome));
  }
}

function called(name: string, text: Buffer, rest: Args): Request | undefined {
  const request = gate([Buffer.from(name), text, ...rest]);
  return request.kind === 'request' ? request : undefined;
}

function isError(reply: Reply, why: ErrorKind): boolean {
  return reply.kind === 'error' && reply.why === why;
}

function digestOf(argv: Args): string {
  return argv[1]!.toString('latin1').toLowerCase();
}
