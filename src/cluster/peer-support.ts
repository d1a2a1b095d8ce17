/**
 * Which releases may run beside this build. A rolling upgrade works from the previous release only, so no other code
 * checks what an older node or PM understands. Their stored data remains readable (`cluster/features.ts`).
 */
import { FIRST_LEVEL } from './features.js';

/** The feature level of the previous release. */
export const PEER_LEVEL_MIN = 8;
const PEER_RELEASE_MIN = '0.3.0';

/**
 * `peerLevel` is the level that a node or PM has stated. The previous release states none in a handshake or a
 * registration response, and neither do older ones. Such a peer is judged by `publishedLevel`, the level in the
 * topology, which is the lowest with which any node has registered.
 */
export function isSupportedPeer(peerLevel: number | undefined, publishedLevel?: number): boolean {
  return (peerLevel || publishedLevel || FIRST_LEVEL) >= PEER_LEVEL_MIN;
}

/** Returns the message for a peer that is not supported. `subject` may be, for example, `node 2`. */
export function describeUnsupportedPeer(subject: string): string {
  return `${subject} runs a version of Talus older than ${PEER_RELEASE_MIN}: upgrade all processes to ${PEER_RELEASE_MIN} first and remove the nodes that have failed permanently, or stop all processes, upgrade them and start them again`;
}
