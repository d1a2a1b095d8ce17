/**
 * Builds human-readable replies: the HELP output of container commands in Redis' layout, and reports such as
 * INFO and CLUSTER NODES.
 */
import { array, type Reply, simple } from '../../resp/reply.js';

/** Builds a HELP reply from a usage line, the given lines, and an entry for HELP itself. */
export function helpReply(container: string, lines: readonly string[]): Reply {
  const usage = `${container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  return array([usage, ...lines, 'HELP', '    Prints this help.'].map(simple));
}

export function textReply(text: string): Reply {
  return { kind: 'verbatim', format: 'txt', bytes: Buffer.from(text) };
}
