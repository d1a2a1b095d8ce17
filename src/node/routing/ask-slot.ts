/** Sends one request to a group's slot, and returns its outcome as a promise. */
import type { Asked } from './asked.js';
import type { RouteOutcome, RouteRequest } from './route.js';
import type { SessionQueue } from './session-queue.js';

export function askSlot(
  queue: Pick<SessionQueue, 'execute'>,
  groupId: number,
  kind: 'read' | 'write',
  group: Asked,
  meant?: RouteRequest['meant'],
): Promise<RouteOutcome> {
  return new Promise((done) => queue.execute(groupId, { kind, here: false, group, meant, done }));
}
