/**
 * The name of a session that uses client tracking: `@`, its node's id, a colon, and its former name. Leaders of version 859279b have only this
 * name to find the node that must get invalidations, so it is used between nodes; inside a node the field `reader` carries the id.
 */
export function nameOfReader(nodeId: number, name: string): string {
  return `@${nodeId}:${name}`;
}

/** The node id in such a name; undefined if the session doesn't use client tracking. */
export function readerNamed(session: string): number | undefined {
  return session.startsWith('@') ? Number.parseInt(session.slice(1), 10) : undefined;
}
