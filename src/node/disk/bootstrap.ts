/**
 * Founds a cluster without an operator (`bootstrap: true`): for nodes that are all started alike, as containers are.
 *
 * Only the first node that `pm` names may found it, and only when its folder is empty and each of the others has answered that it belongs to no
 * cluster. Silence is no answer. So a first node that has lost its disk joins the cluster that is there, or waits for it, and never founds a
 * second one. The other nodes need none of this: they register, as any new node does.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isManagerTable } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import { ownManagerAddress } from '../../rpc/placement/manager-addresses.js';
import { type Membership, membershipAt } from '../../rpc/placement/startup-check.js';
import { securityOf } from '../../rpc/security/credentials.js';
import { type Env, pause } from '../../runtime/env.js';
import { openProcessFolder } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { IDENTITY_FILE, TOPOLOGY_FILE } from '../identity/data-directory.js';
import { readJson } from '../identity/json-files.js';
import { addressOf } from './data-directory-check.js';
import { foundIn } from './init-cluster.js';

const ASK_EVERY_MS = 200;

type Verdict = 'found' | 'join' | 'wait';

/** What the first node does, given the answers of all others. Pure. */
export function verdictOn(others: readonly Membership[]): Verdict {
  if (others.some(({ state }) => state === 'member')) return 'join';
  return others.every(({ state }) => state === 'new') ? 'found' : 'wait';
}

/** For a node whose folder has no identity. Resolves with true when the node may start, and with false when it was stopped before. */
export async function bootstrap(config: NodeConfig, stopped: Promise<void>): Promise<boolean> {
  if (!config.bootstrap || config.pm[0] !== ownManagerAddress(config)) return true;
  if (existsSync(join(config.dataDir, 'node-1', IDENTITY_FILE)))
    throw new Error(
      `data-dir ${config.dataDir} holds a cluster from \`talus restore\` or \`talus start\`, which a new cluster would ignore: run \`talus init\` or \`talus start\` on it, or choose another data-dir`,
    );
  const folder = await openProcessFolder({ ...config, process: config.name });
  try {
    const env = systemEnv(folder.log);
    const verdict = await askOthers(config, env, stopped);
    if (verdict === 'found')
      env.log.info(
        'cluster founded',
        await foundIn(nodeFiles(config.dataDir), env.random, addressOf(config)),
      );
    if (verdict === 'join') env.log.info('the other nodes have a cluster: this one joins it as a new node');
    return verdict !== 'wait';
  } finally {
    await folder.close();
  }
}

/** A warning for the log if `bootstrap` is set, but the folder's cluster has a separate PM process, which `pm` then doesn't name. */
export async function bootstrapNotes({ bootstrap, dataDir }: NodeConfig): Promise<readonly string[]> {
  const topology = bootstrap ? await readJson<Topology>(nodeFiles(dataDir), TOPOLOGY_FILE) : undefined;
  if (topology === undefined || topology.tables.some(isManagerTable)) return [];
  return [
    'this cluster was made with a PM process, which has its metadata: data flows, but nothing can be changed until that PM runs (with Docker: compose.pm.yaml)',
  ];
}

/** Asks until the answers decide; `wait` when the process is stopped before. */
async function askOthers(config: NodeConfig, env: Env, stopped: Promise<void>): Promise<Verdict> {
  const security = securityOf(config);
  const [own, ...others] = config.pm;
  const addresses = others.filter((address) => address !== own);
  let isStopped = false;
  void stopped.then(() => {
    isStopped = true;
  });
  for (let logged = ''; !isStopped; await pause(env, ASK_EVERY_MS)) {
    const answers = await Promise.all(addresses.map((address) => membershipAt(address, security, env)));
    const verdict = verdictOn(answers);
    if (verdict !== 'wait') return verdict;
    const silent = answers.filter((answer) => answer.state === 'unknown');
    const what = `the cluster is founded when all nodes are here: no answer from ${silent.map(({ address }) => address).join(', ')}`;
    if (what !== logged) env.log.info('waiting', { what, why: silent[0]!.why });
    logged = what;
  }
  return 'wait';
}
