/**
 * SCAN on the cluster port. A client fetches the list of masters, and then scans one after another, so each node should
 * return only its *share*: the slots that it leads. But a slot that moves from a node that has not been scanned yet to one
 * that has, or to one that is not in the list, would be in no share.
 *
 * A node therefore scans the whole table unless its leaders have been stable for `STABLE_MS`. If they change during the scan
 * of a share, that scan starts over, and covers the whole table. Keys may then be repeated, but none is missed.
 *
 * The cursor of a share has `SHARE_CURSOR` added. Any other cursor means the same as on the standalone port.
 */
import type { TableInfo } from '../../../cluster/topology.js';
import type { Args } from '../../../commands/core/command-spec.js';
import { nameInCursor, parseScanCursor } from '../../../commands/keys/scan.js';
import { array, bulk, type Reply } from '../../../resp/reply.js';
import { findCursorSlot, type ScannedTable, scanFrom } from '../../routing/scan-routing.js';
import { type ClusterPlanDeps, localSlotFilter } from './cluster-plan.js';

/** The longest that a client may take from fetching the list of masters to its first SCAN, or from one SCAN to the next. */
export const STABLE_MS = 5 * 60_000;
/** Above all positions, and still exact in a double. */
const SHARE_CURSOR = 2 ** 46;
const START = Buffer.from('0');

export function scanOnClusterPort(
  node: ClusterPlanDeps,
  table: TableInfo,
  argv: Args,
  send: ScannedTable['send'],
  respond: (reply: Reply) => void,
): void {
  const scan = (cursor: Buffer, includesSlot: (slot: number) => boolean, onReply: typeof respond): void => {
    const args = argv.with(1, cursor);
    scanFrom(findCursorSlot(table, args), args, onReply, { table, includesSlot, send });
  };
  const scanTable = (cursor: Buffer): void => scan(cursor, () => true, respond);
  // A cursor that contains a key name gets its error from the slot.
  const position = nameInCursor(argv[1]!) === undefined ? parseScanCursor(argv[1]!) : 1;
  const isOfShare = position >= SHARE_CURSOR && position < 2 * SHARE_CURSOR;
  if (position !== 0 && !isOfShare) return scanTable(argv[1]!);
  const isInShare = localSlotFilter(node, table);
  const isStable = (): boolean => node.leaders.areStable(table, STABLE_MS);
  if (!isStable() || (!isOfShare && table.groups.every((_, slot) => isInShare(slot))))
    return scanTable(START);
  const from = isOfShare ? Buffer.from(String(position + 1 - SHARE_CURSOR)) : START;
  scan(from, isInShare, (reply) => (isStable() ? respond(withShareCursor(reply)) : scanTable(START)));
}

function withShareCursor(reply: Reply): Reply {
  const [cursor, keys] = reply.kind === 'array' ? reply.items : [];
  if (cursor?.kind !== 'bulk' || cursor.bytes.equals(START)) return reply;
  return array([bulk(String(Number(cursor.bytes.toString()) + SHARE_CURSOR)), keys!]);
}
