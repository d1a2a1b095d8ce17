/**
 * A *cut* is a prefix of the log of each of a table's groups. It starts at a restore point and can only grow. It
 * never includes an entry without the split that created its group, or a merge without all entries of the source.
 */
import { type GroupHistory, groupsOf, type TableHistory } from './history.js';
import { changesBetween, type Positions } from './lineage.js';

interface Member {
  readonly group: GroupHistory;
  readonly startIndex: number;
  /** Set if a split after the start of the cut creates the group. */
  readonly parent: Member | undefined;
  index: number;
  isMerged: boolean;
}

export function positionsOf(table: TableHistory, point: 'floorIndex' | 'pointIndex'): Positions {
  const groups = groupsOf(table).filter((group) => group[point] !== undefined);
  return new Map(groups.map((group) => [group.groupId, group[point]!]));
}

export class Cut {
  private readonly members = new Map<number, Member>();

  constructor(table: TableHistory, start: Positions) {
    const add = (groupId: number, index: number, parent?: Member): void => {
      const group = table.groups[groupId]!;
      this.members.set(groupId, { group, startIndex: index, parent, index, isMerged: false });
    };
    for (const [groupId, index] of start) add(groupId, index);
    for (const member of this.members.values())
      for (const { kind, otherId, index } of member.group.changes)
        if (kind === 'split' && index > member.startIndex) add(otherId, index, member);
  }

  /** The groups that exist at the start of the cut or later. */
  get groups(): GroupHistory[] {
    return [...this.members.values()].map(({ group }) => group);
  }

  /** The groups that own keys at the end of the cut. */
  get positions(): Positions {
    const owners = [...this.members.values()].filter(
      ({ parent, startIndex, isMerged }) => !isMerged && (parent === undefined || parent.index >= startIndex),
    );
    return new Map(owners.map(({ group, index }) => [group.groupId, index]));
  }

  indexOf(groupId: number): number {
    return this.members.get(groupId)!.index;
  }

  startOf(groupId: number): number {
    return this.members.get(groupId)!.startIndex;
  }

  extend(groupId: number, index: number): void {
    const member = this.members.get(groupId)!;
    if (index <= member.index) return;
    const changes = changesBetween(member.group, member.index, index);
    member.index = index;
    if (member.parent !== undefined) this.extend(member.parent.group.groupId, member.startIndex);
    for (const { kind, otherId } of changes) {
      const source = kind === 'merge' ? this.members.get(otherId) : undefined;
      if (source === undefined) continue;
      source.isMerged = true;
      this.extend(otherId, source.group.lastIndex);
    }
  }
}
