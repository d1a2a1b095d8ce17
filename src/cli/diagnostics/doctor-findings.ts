/**
 * The per-node checks of `talus doctor`. Derives findings from the placement manager's (PM's) view of a node
 * and from the result of probing the node. Performs no I/O.
 */
import type { AdminNode } from '../../rpc/admin/admin-wire.js';

export interface Finding {
  /**
   * Severity. `bad` is printed as FAIL and requires action, `look` is printed as WARN, and `ok` as OK. These
   * values are part of the `--json` output.
   */
  readonly kind: 'bad' | 'look' | 'ok';
  readonly text: string;
}

/** The result of probing a node from this machine. */
export interface NodeProbe {
  /**
   * The connection error for each of the RESP, cluster, peer and PM ports, or undefined if the port is
   * reachable.
   */
  readonly ports: Readonly<Record<string, string | undefined>>;
  /**
   * Status read from the node's HTTP port. Undefined if that port is unreachable, for example because it is
   * bound to loopback.
   */
  readonly http:
    | {
        /** The reasons why the node is not accepting clients. Empty if it is ready. */
        readonly reasons: readonly string[];
        /** How far the node's clock is ahead of this machine's clock. */
        readonly clockAheadMs: number;
        /** How far the node's clock is ahead of the clocks of a majority of the cluster's hosts. */
        readonly clockOffsetMs?: number;
        /**
         * Like `clockOffsetMs`, but for slot time: the largest offset among the slots that the node leads.
         */
        readonly slotTimeOffsetMs?: number;
        readonly isDiskLow: boolean;
      }
    | undefined;
}

/**
 * Clock skew above this limit is reported, because clients send absolute expiry times. The HTTP Date header
 * only has a resolution of one second.
 */
const CLOCK_SKEW_MS_MAX = 2000;

/**
 * Returns the argument that identifies the node in a CLI command: its name, or `id:<n>` if the name is not
 * unique.
 */
export function nodeSelector({ nodeId, name }: AdminNode, nodes: readonly AdminNode[]): string {
  return nodes.some((other) => other.name === name && other.nodeId !== nodeId) ? `id:${nodeId}` : name;
}

/**
 * Returns the findings for one node. `hasSlotsWithoutQuorum` means that some slots have lost quorum and must
 * be recovered before any node can be replaced. `selector` identifies the node in suggested commands.
 */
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
      text: `${label} is running but cannot reach PM: check its log to see which PM address it is using`,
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
      "the majority of the cluster's clocks: check time synchronization (NTP) on the node",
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
