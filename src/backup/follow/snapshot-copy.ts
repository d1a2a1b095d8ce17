/** Copies one group's state from a node to snapshot packs, or continues a copy that an earlier writer began. */
import { NotReadable } from '../../rpc/services/backup-service.js';
import type { Interval } from '../../slot/model/position.js';
import { decodeInterval } from '../../slot/model/range-records.js';
import { decodeMeta } from '../../slot/state/record-codec.js';
import type { Base, GroupHistory, PackedSnapshot, UnfinishedSnapshot } from '../catalog/history.js';
import { CHECKSUM_BYTES, packChecksum, snapshotPackName } from '../catalog/packs.js';
import type { BackupStore } from '../store.js';
import type { BackupNode } from './cluster-source.js';
import { startFollowing } from './table-events.js';

export class SnapshotCopy {
  /** The bytes that this writer has stored. */
  storedBytes = 0;
  /** The group's log cost when the state was opened. Undefined until then. */
  logCost: number | undefined;
  private meta = '';
  private index = 0;
  private filledBytes = 0;

  /** `packs` is the number of packs that the store has. Each is as large as `buffer`, where it is assembled. */
  constructor(
    private readonly store: BackupStore,
    private readonly group: GroupHistory,
    readonly entry: UnfinishedSnapshot,
    public packs: number,
    private readonly buffer: Buffer,
  ) {}

  async run(node: BackupNode): Promise<Base & { readonly snapshot: PackedSnapshot }> {
    const { number, writer } = this.entry;
    const offset = this.packs * (this.buffer.length - CHECKSUM_BYTES);
    const transferId = `${writer}-${number}-${this.buffer.length}`;
    let interval: Interval | undefined;
    for await (const part of node.readSnapshot({ groupId: this.group.groupId, transferId, offset })) {
      if (part.meta?.length) this.open(part.meta);
      if (part.interval?.length) interval = decodeInterval(part.interval);
      if (part.rows?.length) await this.append(part.rows);
    }
    if (interval === undefined) throw new NotReadable('elsewhere', 'the slot has no checkpoint yet');
    if (this.filledBytes > 0) await this.storePack();
    const snapshot = { meta: this.meta, number, writer, packs: this.packs, bytes: offset + this.storedBytes };
    return { index: this.index, interval, snapshot };
  }

  /** Whether the stored log continues where the snapshot ends. */
  get isUsable(): boolean {
    const { followedFrom = Number.POSITIVE_INFINITY, bases } = this.group;
    return this.index >= Math.max(followedFrom, bases.at(-1)?.index ?? 0);
  }

  /** Starts to follow the log at once, because the nodes may not keep it for as long as the copy takes. */
  private open(meta: Buffer): void {
    const { group } = this;
    const { appliedIndex, appliedTerm } = decodeMeta(meta);
    this.index = appliedIndex;
    if (group.followedFrom === undefined && appliedIndex >= group.lastIndex)
      startFollowing(group, appliedIndex, appliedTerm);
    if (!this.isUsable)
      throw new NotReadable('elsewhere', "the leader's checkpoint is older than the stored log");
    this.meta = meta.toString('base64');
    this.logCost = group.logCost;
  }

  private async append(rows: Buffer): Promise<void> {
    const room = this.buffer.subarray(0, -CHECKSUM_BYTES);
    for (let at = 0; at < rows.length;) {
      const bytes = rows.copy(room, this.filledBytes, at);
      at += bytes;
      this.filledBytes += bytes;
      if (this.filledBytes === room.length) await this.storePack();
    }
  }

  private async storePack(): Promise<void> {
    const { buffer, filledBytes } = this;
    const name = snapshotPackName(this.entry, this.packs++);
    const end = buffer.writeUInt32BE(packChecksum(name, buffer.subarray(0, filledBytes)), filledBytes);
    await this.store.put(name, buffer.subarray(0, end));
    this.storedBytes += end;
    this.filledBytes = 0;
  }
}
