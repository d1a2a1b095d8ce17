/**
 * `talus node list|drain|activate|replace|remove`: lists nodes, and empties, replaces and removes them.
 */
import type { Command } from 'commander';
import { type Meant, nodeNamed } from '../../pm/nodes/node-lookup.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminNode } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import {
  addClientOptions,
  integerOption,
  textTable,
  whenUnavailable,
  withAdmin,
} from '../common/admin-client.js';
import { nodeJson, stateOf, versionOf } from '../diagnostics/status.js';
import { addWaitOptions, follow, type WaitOptions } from './operations.js';

interface ReplaceOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

const TIMEOUT_SECONDS = 600;
const POLL_MS = 500;

export function registerNodes(node: Command): void {
  addClientOptions(node.command('list').description('list the nodes that PM knows'))
    .option('--json', 'one JSON document')
    .action(list);
  addWaitOptions(
    node.command('drain <node>').description('empty a node that lives: all it holds goes to others'),
  ).action((word: string, options: WaitOptions) =>
    withAdmin(options, async (client) => {
      await sayWhich(client, word, 'alive');
      await follow(client, await client.drainNode(word), options);
    }),
  );
  addClientOptions(
    node.command('activate <node>').description('let a node that was drained take copies again'),
  ).action(async (word: string, options: Readonly<Record<string, unknown>>) => {
    const { nodeId, name } = await withAdmin(options, (client) => client.activateNode(word));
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
  const nodes = await withAdmin(options, (client) => client.listNodes());
  if (options.json) {
    process.stdout.write(`${JSON.stringify(nodes.map(nodeJson))}\n`);
    return;
  }
  const rows = nodes.map((node) => [
    node.nodeId,
    node.name,
    `${node.host}:${node.respPort}`,
    stateOf(node),
    node.slots ?? '?',
    node.leaders,
    versionOf(node),
  ]);
  process.stdout.write(
    `${textTable(['NODE', 'NAME', 'RESP', 'STATE', 'SLOTS', 'LEADS', 'VERSION'], rows)}\n`,
  );
}

async function replace(node: string, by: string | undefined, options: ReplaceOptions): Promise<void> {
  await withAdmin(options, async (client) => {
    await sayWhich(client, node, 'down');
    const { nodeId, name, slots } = await client.replaceNode({ node, by: by ?? '' });
    const who = `node ${nodeId} (${name})`;
    process.stdout.write(`${who}: the replicas of ${slots} slots are made anew elsewhere\n`);
    if (!options.wait) return;
    await awaitNobodyCounts(client, nodeId, options.timeout);
    process.stdout.write(`no slot counts on ${who} any more\n`);
  });
}

async function remove(node: string, options: Readonly<Record<string, unknown>>): Promise<void> {
  await withAdmin(options, async (client) => {
    await sayWhich(client, node, 'down');
    const { nodeId, name } = await client.removeNode(node);
    process.stdout.write(`node ${nodeId} (${name}) removed\n`);
  });
}

/** Prints which node is meant before anything is done: a number can be mistaken for another node. */
async function sayWhich(client: AdminClient, word: string, meant: Meant): Promise<void> {
  if (!/^(id:)?\d+$/.test(word)) return;
  const { nodeId, name } = await meantNode(client, word, meant);
  process.stderr.write(`${word} is node ${nodeId} (${name})\n`);
}

export async function meantNode(client: AdminClient, word: string, meant: Meant): Promise<AdminNode> {
  const nodes = await client.listNodes();
  const isAlive = (id: number): boolean => nodes.find(({ nodeId }) => nodeId === id)?.alive === true;
  return nodeNamed({ nodes, removedNodes: [] }, word, meant, isAlive);
}

/** Waits until no slot counts on the node. While PM is away it goes on waiting, as the decision is saved. */
async function awaitNobodyCounts(client: AdminClient, nodeId: number, timeoutSeconds: number): Promise<void> {
  const env = systemEnv(silentLog);
  const deadlineMs = env.monotonicMs() + timeoutSeconds * 1000;
  const leftOf = (nodes: readonly AdminNode[]): string | undefined => {
    const slots = nodes.find((node) => node.nodeId === nodeId)?.slots ?? 0;
    return slots === 0
      ? undefined
      : `${slots} slots count on the node still (talus status says what they wait for)`;
  };
  for (;;) {
    const left = await client.listNodes().then(leftOf, whenUnavailable);
    if (left === undefined) return;
    if (env.monotonicMs() >= deadlineMs)
      throw new Error(`after ${timeoutSeconds} seconds: ${left}; the change goes on`);
    await pause(env, POLL_MS);
  }
}
