/**
 * Implements `talus node list|drain|activate|replace|remove`, the commands that manage cluster membership
 * through the placement manager (PM).
 */

import type { Command } from 'commander';
import {
  findNodeByNameOrId,
  findNodesOnMachine,
  type LivenessPreference,
} from '../../pm/nodes/node-lookup.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import {
  addClientOptions,
  formatTable,
  tolerateUnavailable,
  withAdminClient,
} from '../common/admin-client.js';
import { shellQuote } from '../common/shell-quote.js';
import { formatNodeState, formatNodeVersion, nodeJson } from '../diagnostics/status.js';
import {
  addWaitOptions,
  reportOperation,
  reportOperations,
  timeoutOption,
  type WaitOptions,
} from './operations.js';

interface ReplaceOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

interface MachineOptions extends Readonly<Record<string, unknown>> {
  readonly machine?: string;
}

const TIMEOUT_SECONDS = 600;
const POLL_MS = 500;

export function registerNodeSubcommands(node: Command): void {
  addClientOptions(node.command('list').description('list the nodes in the cluster'))
    .option('--json', 'print output as JSON')
    .action(list);
  addWaitOptions(
    node.command('drain [node]').description('move all replicas off a running node, or off a machine'),
  )
    .option('--machine <name>', 'drain all nodes of this machine')
    .action(drain);
  addClientOptions(
    node.command('activate [node]').description('allow a drained node to receive replicas again'),
  )
    .option('--machine <name>', 'activate all nodes of this machine')
    .action(activate);
  addClientOptions(
    node
      .command('replace <node> [replacement]')
      .description(
        "rebuild a node's replicas on a replacement node or, if none is given, on the nodes with the fewest replicas",
      ),
  )
    .option('--wait', "wait until the node's replicas have been rebuilt on other nodes")
    .addOption(timeoutOption(TIMEOUT_SECONDS))
    .action(replace);
  addClientOptions(
    node.command('remove <node>').description('permanently remove a stopped or failed node from the cluster'),
  ).action(remove);
}

async function list(options: Readonly<Record<string, unknown>>): Promise<void> {
  const nodes = await withAdminClient(options, (client) => client.listNodes());
  if (options.json) {
    process.stdout.write(`${JSON.stringify(nodes.map(nodeJson))}\n`);
    return;
  }
  const rows = nodes.map((node) => [
    node.nodeId,
    node.name,
    `${node.host}:${node.respPort}`,
    formatNodeState(node),
    node.slots ?? '?',
    node.leaders,
    formatNodeVersion(node),
  ]);
  process.stdout.write(
    `${formatTable(['NODE', 'NAME', 'RESP', 'STATE', 'SLOTS', 'LEADERS', 'VERSION'], rows)}\n`,
  );
}

async function drain(selector: string | undefined, options: MachineOptions & WaitOptions): Promise<void> {
  requireNodeOrMachine(selector, options);
  await withAdminClient(options, async (client) => {
    if (selector === undefined)
      return reportOperations(client, await client.drainMachine(options.machine!), options);
    await printResolvedNode(client, selector, 'alive');
    const operation = await client.drainNode(selector);
    const { machine } = await resolveNode(client, selector, 'alive');
    if (
      machine &&
      (await client.listNodes()).some((node) => node.machine === machine && node.alive && !node.draining)
    )
      process.stderr.write(
        `replicas may move to other nodes of the same machine; to empty the machine, use --machine ${shellQuote(machine)}\n`,
      );
    await reportOperation(client, operation, options);
  });
}

async function activate(selector: string | undefined, options: MachineOptions): Promise<void> {
  requireNodeOrMachine(selector, options);
  await withAdminClient(options, async (client) => {
    const selectors =
      selector === undefined
        ? findNodesOnMachine(await client.listNodes(), options.machine!).map(({ nodeId }) => `id:${nodeId}`)
        : [selector];
    for (const node of selectors) {
      const { nodeId, name } = await client.activateNode(node);
      process.stdout.write(`node ${nodeId} (${name}) activated; it can receive replicas again\n`);
    }
  });
}

function requireNodeOrMachine(selector: string | undefined, { machine }: MachineOptions): void {
  if ((selector === undefined) === (machine === undefined))
    throw new Error('specify either a node or --machine <name>');
}

async function replace(node: string, by: string | undefined, options: ReplaceOptions): Promise<void> {
  await withAdminClient(options, async (client) => {
    await printResolvedNode(client, node, 'down');
    const { nodeId, name, slots } = await client.replaceNode({ node, by: by ?? '' });
    const label = `node ${nodeId} (${name})`;
    process.stdout.write(`${label}: rebuilding the replicas of ${plural(slots, 'slot')} on other nodes\n`);
    if (!options.wait) return;
    await waitUntilReplaced(client, nodeId, options.timeout);
    process.stdout.write(`${label} replaced; it is no longer a member of any slot\n`);
  });
}

async function remove(node: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  await withAdminClient(options, async (client) => {
    await printResolvedNode(client, node, 'down');
    const { nodeId, name } = await client.removeNode(node);
    process.stdout.write(`node ${nodeId} (${name}) removed\n`);
  });
}

/**
 * If the node was specified by number, prints which node that is before acting on it, because a number is
 * easily mistaken for another node.
 */
async function printResolvedNode(
  client: AdminClient,
  selector: string,
  expectedState: LivenessPreference,
): Promise<void> {
  if (!/^(id:)?\d+$/.test(selector)) return;
  const { nodeId, name } = await resolveNode(client, selector, expectedState);
  process.stderr.write(`${selector} refers to node ${nodeId} (${name})\n`);
}

/** Resolves a node name or ID from the command line to a node of the cluster. */
export async function resolveNode(
  client: AdminClient,
  selector: string,
  expectedState: LivenessPreference,
): Promise<AdminNode> {
  const nodes = await client.listNodes();
  const isAlive = (id: number): boolean => nodes.find(({ nodeId }) => nodeId === id)?.alive === true;
  return findNodeByNameOrId({ nodes, removedNodes: [] }, selector, expectedState, isAlive);
}

/**
 * Waits until no slot depends on the node. Keeps waiting while PM is unavailable, because the replacement has
 * already been committed.
 */
async function waitUntilReplaced(client: AdminClient, nodeId: number, timeoutSeconds: number): Promise<void> {
  const env = systemEnv(silentLog);
  const deadlineMs = env.monotonicMs() + timeoutSeconds * 1000;
  const describeRemaining = (nodes: readonly AdminNode[]): string | undefined => {
    const slots = nodes.find((node) => node.nodeId === nodeId)?.slots ?? 0;
    return slots === 0
      ? undefined
      : `the node is still a member of ${plural(slots, 'slot')} (run \`talus status\` for details)`;
  };
  for (;;) {
    const remaining = await client.listNodes().then(describeRemaining, tolerateUnavailable);
    if (remaining === undefined) return;
    if (env.monotonicMs() >= deadlineMs)
      throw new Error(
        `timed out after ${plural(timeoutSeconds, 'second')}: ${remaining}; the replacement continues in the background`,
      );
    await pause(env, POLL_MS);
  }
}
