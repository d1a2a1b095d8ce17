/** The open cursors of one node. Each holds the remaining rows of an aggregation that has completed. */

import { CommandError } from '../../commands/core/command-spec.js';
import type { Timer } from '../../runtime/env.js';
import { Reservation } from '../../runtime/memory/account.js';
import type { SearchTable } from '../coordinator.js';
import type { Aggregation } from './pipeline.js';
import type { CursorOptions } from './request.js';

const CURSORS_MAX = 1024;
const CURSORS_PER_USER_MAX = 128;
const ID_MAX = 2 ** 31 - 1;

type Client = Pick<SearchTable, 'env' | 'user' | 'tableId'>;

export interface CursorContent extends Aggregation, CursorOptions {
  readonly indexId: number;
  readonly bytes: number;
}

export interface CursorPage extends Aggregation {
  /** Zero if this is the last page. */
  readonly cursorId: number;
}

interface Cursor extends CursorContent {
  readonly user: string;
  readonly tableId: number;
  readonly memory: Reservation;
  position: number;
  expiry?: Timer;
}

export class Cursors {
  private readonly cursors = new Map<number, Cursor>();

  /** Returns the first page. A cursor is only created if more rows follow. */
  open(client: Client, content: CursorContent): CursorPage {
    const { user, tableId, env } = client;
    if (content.rows.length <= content.count)
      return { rows: content.rows, total: content.total, cursorId: 0 };
    const open = [...this.cursors.values()];
    if (
      open.length >= CURSORS_MAX ||
      open.filter((cursor) => cursor.user === user).length >= CURSORS_PER_USER_MAX
    )
      throw new CommandError('Too many cursors are open on this node; read them to the end or delete them');
    const memory = new Reservation(env.memory.cursors);
    memory.grow(content.bytes);
    let id: number;
    do id = 1 + Math.floor(env.random.float() * ID_MAX);
    while (this.cursors.has(id));
    this.cursors.set(id, { ...content, user, tableId, memory, position: 0 });
    return this.read(client, content.indexId, id)!;
  }

  /** Returns undefined if the client has no such cursor. A `count` also applies to later reads. */
  read(client: Client, indexId: number, id: number, count?: number): CursorPage | undefined {
    const cursor = this.find(client, indexId, id);
    if (cursor === undefined) return undefined;
    cursor.count = count ?? cursor.count;
    const rows = cursor.rows.slice(cursor.position, cursor.position + cursor.count);
    cursor.position += rows.length;
    cursor.expiry?.cancel();
    const hasMore = cursor.position < cursor.rows.length;
    if (hasMore) cursor.expiry = client.env.after(cursor.idleMs, () => void this.delete(client, indexId, id));
    else this.delete(client, indexId, id);
    return { rows, total: cursor.total, cursorId: hasMore ? id : 0 };
  }

  /** Returns false if the client has no such cursor. */
  delete(client: Client, indexId: number, id: number): boolean {
    const cursor = this.find(client, indexId, id);
    cursor?.expiry?.cancel();
    cursor?.memory.release();
    return cursor !== undefined && this.cursors.delete(id);
  }

  private find({ user, tableId }: Client, indexId: number, id: number): Cursor | undefined {
    const cursor = this.cursors.get(id);
    return cursor?.user === user && cursor.tableId === tableId && cursor.indexId === indexId
      ? cursor
      : undefined;
  }
}
