/**
 * `talus node list|drain|activate|replace|remove`: lists nodes, and empties, replaces and removes them.
 */
import type { Command } from 'commander';
import { findNodeByNameOrId, type LivenessPreference } from '../../pm/nodes/node-lookup.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import {
  addClientOptions,
  formatTable,
  integerOption,
  tolerateUnavailable,
  withAdminClient,
} from '../common/admin-client.js';
import { formatNodeState, formatNodeVersion, nodeJson } from '../diagnostics/status.js';
import { addWaitOptions, reportOperation, type WaitOptions } from './operations.js';

interface ReplaceOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

const TIMEOUT_SECONDS = 600;
const POLL_MS = 500;

export function registerNodeSubcommands(node: Command): void {
  addClientOptions(node.command('list').description('list the nodes that PM knows'))
    .option('--json', 'one JSON document')
    .action(list);
  addWaitOptions(
    node.command('drain <node>').description('empty a node that lives: all it holds goes to others'),
  ).action((selector: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      await printResolvedNode(client, selector, 'alive');
      await reportOperation(client, await client.drainNode(selector), options);
    }),
  );
  addClientOptions(
    node.command('activate <node>').description('let a node that was drained take copies again'),
  ).action(async (selector: string, options: Readonly<Record<string, unknown>>) => {
    const { nodeId, name } = await withAdminClient(options, (client) => client.activateNode(selector));
    process.stdout.write(`node ${nodeId} (${name}) takes copies again\n`);
  });
  addClientOptions(
    node
      .command('replace <node> [by]')
      .description("make a node's replicas anew on another one, or on whoever has least"),
  )
    .option('--wait', 'until no slot counts on the node any more')
    .option('--timeout <seconds>', 'wait no longer', integerOption('--timeout', 1), TIMEOUT_SECONDS)
    .action(replace);
  addClientOptions(
    node.command('remove <node>').description('take a node that is down out of the cluster, for good'),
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
    `${formatTable(['NODE', 'NAME', 'RESP', 'STATE', 'SLOTS', 'LEADS', 'VERSION'], rows)}\n`,
  );
}

async function replace(node: string, by: string | undefined, options: ReplaceOptions): Promise<void> {
  await withAdminClient(options, async (client) => {
    await printResolvedNode(client, node, 'down');
    const { nodeId, name, slots } = await client.replaceNode({ node, by: by ?? '' });
    const label = `node ${nodeId} (${name})`;
    process.stdout.write(`${label}: the replicas of ${slots} slots are made anew elsewhere\n`);
    if (!options.wait) return;
    await waitUntilReplaced(client, nodeId, options.timeout);
    process.stdout.write(`no slot counts on ${label} any more\n`);
  });
}

async function remove(node: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  await withAdminClient(options, async (client) => {
    await printResolvedNode(client, node, 'down');
    const { nodeId, name } = await client.removeNode(node);
    process.stdout.write(`node ${nodeId} (${name}) removed\n`);
  });
}

/** Prints which node is meant before anything is done: a number can be mistaken for another node. */
async function printResolvedNode(
  client: AdminClient,
  selector: string,
  expectedState: LivenessPreference,
): Promise<void> {
  if (!/^(id:)?\d+$/.test(selector)) return;
  const { nodeId, name } = await resolveNode(client, selector, expectedState);
  process.stderr.write(`${selector} is node ${nodeId} (${name})\n`);
}

export async function resolveNode(
  client: AdminClient,
  selector: string,
  expectedState: LivenessPreference,
): Promise<AdminNode> {
  const nodes = await client.listNodes();
  const isAlive = (id: number): boolean => nodes.find(({ nodeId }) => nodeId === id)?.alive === true;
  return findNodeByNameOrId({ nodes, removedNodes: [] }, selector, expectedState, isAlive);
}

/** Waits until no slot counts on the node. While PM is away it goes on waiting, as the decision is saved. */
async function waitUntilReplaced(client: AdminClient, nodeId: number, timeoutSeconds: number): Promise<void> {
  const env = systemEnv(silentLog);
  const deadlineMs = env.monotonicMs() + timeoutSeconds * 1000;
  const describeRemaining = (nodes: readonly AdminNode[]): string | undefined => {
    const slots = nodes.find((node) => node.nodeId === nodeId)?.slots ?? 0;
    return slots === 0
      ? undefined
      : `${slots} slots count on the node still (talus status says what they wait for)`;
  };
  for (;;) {
    const remaining = await client.listNodes().then(describeRemaining, tolerateUnavailable);
    if (remaining === undefined) return;
    if (env.monotonicMs() >= deadlineMs)
      throw new Error(`after ${timeoutSeconds} seconds: ${remaining}; the change goes on`);
    await pause(env, POLL_MS);
  }
}
