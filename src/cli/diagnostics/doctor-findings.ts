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
const CLOCK_SKEW_MS_MAX = 2000;

/** How to name the node in a command: by its name, or by its id where other nodes have the same name. */
export function nodeSelector({ nodeId, name }: AdminNode, nodes: readonly AdminNode[]): string {
  return nodes.some((other) => other.name === name && other.nodeId !== nodeId) ? `id:${nodeId}` : name;
}

/** `hasSlotsWithoutQuorum`: some slots have no majority, and nothing can be replaced before that is repaired. `word`: how to name the node in a command. */
export function nodeFindings(
  node: AdminNode,
  { ports, http }: NodeProbe,
  hasSlotsWithoutQuorum = false,
  selector = node.name,
): readonly Finding[] {
  const label = `${node.name} (${node.nodeId})`;
  const findings: Finding[] = [];
  if (node.disconnected) {
    findings.push({
      kind: 'bad',
      text: `${label} is running but cannot reach PM: check its log for the address that it is trying`,
    });
  } else if (!node.alive) {
    const command = `run talus node ${node.slots === 0 ? 'remove' : 'replace'} ${selector}`;
    const remedy = hasSlotsWithoutQuorum ? 'first recover its slots as described above' : command;
    const text = `${label} is down or cannot reach PM: check its log; if the node is permanently lost, ${remedy}`;
    return [{ kind: 'bad', text }];
  }
  for (const [port, error] of Object.entries(ports)) {
    if (error !== undefined)
      findings.push({
        kind: 'bad',
        text: `${label}: ${node.host}:${port} is unreachable from this machine: ${error}`,
      });
  }
  for (const reason of http?.reasons ?? [])
    findings.push({ kind: 'bad', text: `${label} is not accepting clients: ${reason}` });
  if (http?.isDiskLow) findings.push({ kind: 'bad', text: `${label}: disk is nearly full` });
  for (const text of clockFindings(http)) findings.push({ kind: 'look', text: `${label}: ${text}` });
  if (http === undefined) {
    const text = `${label}: HTTP port ${node.httpPort} is unreachable from this machine; skipped the clock and disk checks`;
    findings.push({ kind: 'look', text });
  }
  return findings.length > 0
    ? findings
    : [{ kind: 'ok', text: `${label}: port, readiness, clock and disk checks passed` }];
}

function clockFindings(http: NodeProbe['http']): readonly string[] {
  const offsets = [
    ['clock', http?.clockAheadMs, "this machine's clock"],
    [
      'clock',
      http?.clockOffsetMs,
      "the majority of the cluster's clocks, which determine key expiry: check time synchronization (NTP) on the node",
    ],
    [
      'the clock of a slot led by this node',
      http?.slotTimeOffsetMs,
      "the majority of the cluster's clocks and is being corrected",
    ],
  ] as const;
  return offsets.flatMap(([subject, aheadMs = 0, reference]) => {
    if (Math.abs(aheadMs) <= CLOCK_SKEW_MS_MAX) return [];
    const direction = aheadMs > 0 ? 'ahead of' : 'behind';
    return [`${subject} is ${Math.round(Math.abs(aheadMs) / 1000)} s ${direction} ${reference}`];
  });
}
