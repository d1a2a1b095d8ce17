/**
 * What to report of a node, from what PM knows and how the node looks from here. Pure.
 */
import type { AdminNode } from '../../rpc/admin/admin-wire.js';

export interface Finding {
  /** `bad`: something has to be done. `look`: an operator should know. */
  readonly kind: 'bad' | 'look' | 'ok';
  readonly text: string;
}

/** How a node looks from here. */
export interface NodeProbe {
  /** For the RESP, cluster, peer and manager ports: why it can't be reached; undefined when it can. */
  readonly ports: Readonly<Record<string, string | undefined>>;
  /** The answer of its HTTP port; undefined when that can't be reached, as when it is bound to loopback. */
  readonly http:
    | {
        /** Why the node takes no clients; empty when it does. */
        readonly reasons: readonly string[];
        /** How far its clock is ahead of this machine's. */
        readonly clockAheadMs: number;
        /** How far its clock is ahead of the clocks of a majority of the cluster's machines. */
        readonly clockOffsetMs?: number;
        /** The same for the time of the slot that it leads and that is furthest off. */
        readonly slotTimeOffsetMs?: number;
        readonly isDiskLow: boolean;
      }
    | undefined;
}

/** A larger difference of clocks is reported: clients send absolute expiries. HTTP has whole seconds only. */
const CLOCK_MS_MAX = 2000;

/** How to name the node in a command: by its name, or by its id where other nodes have the same name. */
export function wordFor({ nodeId, name }: AdminNode, all: readonly AdminNode[]): string {
  return all.some((other) => other.name === name && other.nodeId !== nodeId) ? `id:${nodeId}` : name;
}

/** `hasStuckSlots`: some slots have no majority, and nothing can be replaced before that is repaired. `word`: how to name the node in a command. */
export function findingsOf(
  node: AdminNode,
  { ports, http }: NodeProbe,
  hasStuckSlots = false,
  word = node.name,
): readonly Finding[] {
  const who = `${node.name} (${node.nodeId})`;
  const findings: Finding[] = [];
  if (node.disconnected) {
    findings.push({ kind: 'bad', text: `${who} is running, but cannot reach PM: its log names the address` });
  } else if (!node.alive) {
    const help = `talus node ${node.slots === 0 ? 'remove' : 'replace'} ${word}`;
    const ifLost = hasStuckSlots ? 'first recover its slots, as said above' : help;
    const text = `${who} is down, or does not reach PM: look at its log; if it is lost, ${ifLost}`;
    return [{ kind: 'bad', text }];
  }
  for (const [port, why] of Object.entries(ports)) {
    if (why !== undefined)
      findings.push({ kind: 'bad', text: `${who}: ${node.host}:${port} can't be reached from here: ${why}` });
  }
  for (const reason of http?.reasons ?? [])
    findings.push({ kind: 'bad', text: `${who} takes no clients: ${reason}` });
  if (http?.isDiskLow) findings.push({ kind: 'bad', text: `${who}: its disk is nearly full` });
  for (const text of clockFindings(http)) findings.push({ kind: 'look', text: `${who}: ${text}` });
  if (http === undefined) {
    const text = `${who}: its HTTP port ${node.httpPort} can't be reached from here, so clock and disk were not looked at`;
    findings.push({ kind: 'look', text });
  }
  return findings.length > 0 ? findings : [{ kind: 'ok', text: `${who}: ports, clients, clock, disk` }];
}

function clockFindings(http: NodeProbe['http']): readonly string[] {
  const offsets = [
    ['its clock', http?.clockAheadMs, "this machine's"],
    ['its clock', http?.clockOffsetMs, "most machines' clocks, which expiry follows: check its time service"],
    [
      'the time of a slot that it leads',
      http?.slotTimeOffsetMs,
      "most machines' clocks, and is being corrected",
    ],
  ] as const;
  return offsets.flatMap(([what, aheadMs = 0, reference]) => {
    if (Math.abs(aheadMs) <= CLOCK_MS_MAX) return [];
    const way = aheadMs > 0 ? 'ahead of' : 'behind';
    return [`${what} is ${Math.round(Math.abs(aheadMs) / 1000)} s ${way} ${reference}`];
  });
}
