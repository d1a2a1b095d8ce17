/** Sends one request to a group's slot, and returns its outcome as a promise. */
import type { Asked } from './asked.js';
import type { RouteOutcome, RouteRequest, RouterSession } from './router.js';

export function askSlot(
  routed: Pick<RouterSession, 'execute'>,
  groupId: number,
  kind: 'read' | 'write',
  group: Asked,
  meant?: RouteRequest['meant'],
): Promise<RouteOutcome> {
  return new Promise((done) => routed.execute(groupId, { kind, here: false, group, meant, done }));
}
