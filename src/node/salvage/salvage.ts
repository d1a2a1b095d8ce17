/**
 * Salvages the data directory of a stopped node that has no healthy peer: reads everything, reports what is lost, and
 * optionally writes the rest to a new directory. The original is never changed (docs/internals/corruption.md).
 */
import { mkdir, mkdtemp, readdir, realpath, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { lockDirectory } from '../../runtime/directory-lock.js';
import { setPrivateUmask } from '../../runtime/directory-permissions.js';
import type { Env } from '../../runtime/env.js';
import { nodeKey } from '../../slot/model/key-encoding.js';
import type { Interval } from '../../slot/model/position.js';
import { type BinlogRemains, readBinlogRemains } from '../../storage/binlog/recovery.js';
import { SyncMarkFile } from '../../storage/binlog/sync-mark.js';
import { openLevelEngine } from '../../storage/engine/level-engine.js';
import { isLevelInUse } from '../../storage/engine/level-salvage.js';
import { u32 } from '../../util/bytes.js';
import { closeInOrder } from '../../util/closing.js';
import {
  DIRECTORY_FORMAT,
  IDENTITY_FILE,
  type StoredIdentity,
  TOPOLOGY_FILE,
} from '../identity/data-directory.js';
import { readJson } from '../identity/json-files.js';
import { CorruptionLog } from '../replicas/corrupt-replicas.js';
import { readTopology } from '../topology/topology-file.js';
import { TopologyView } from '../topology/topology-view.js';
import { type Assignment, Inventory } from './inventory.js';
import { SalvageOutput } from './output.js';
import { salvageReplicas } from './replica-copy.js';
import type { SalvageListener, SalvageSummary } from './report.js';
import { readOnlyFiles, SalvageSource } from './source.js';

export interface SalvageOptions {
  readonly directory: string;
  /** The new data directory. Without it, the losses are only reported. */
  readonly output?: string | undefined;
  /** Opens replicas that have lost data even if their slots have other replicas. */
  readonly unsafe?: boolean | undefined;
  readonly assign?: readonly Assignment[] | undefined;
}

export async function salvage(
  env: Env,
  options: SalvageOptions,
  listener: SalvageListener,
): Promise<SalvageSummary> {
  const { directory } = options;
  const { nodeId, view } = await readOwner(directory);
  const cleanups = [await lockDirectory(directory)];
  try {
    setPrivateUmask();
    if (options.output !== undefined) await prepareOutput(directory, options.output);
    const scratch = await mkdtemp(join(options.output ?? tmpdir(), 'talus-salvage-'));
    cleanups.push(() => rm(scratch, { recursive: true, force: true }));
    if (await isLevelInUse(join(directory, 'engine'), scratch))
      throw new Error(`data-dir ${directory} is in use by another process`);
    const source = await SalvageSource.open(directory, scratch, listener.onRead);
    cleanups.push(() => source.close());
    const notes = await openLevelEngine(join(scratch, 'notes'));
    cleanups.push(() => notes.close());

    const files = readOnlyFiles(directory);
    const corruptionLog = new CorruptionLog(files);
    await corruptionLog.load();
    const inventory = await Inventory.read(source);
    const binlog = await readBinlogRemains(
      files,
      new SyncMarkFile(env, directory),
      (replica) => inventory.stateOf(replica)?.meta?.appliedIndex ?? 0,
    );
    const replicas = await inventory.findReplicas(binlog, view, nodeId, options.assign ?? []);

    const output = options.output === undefined ? undefined : await SalvageOutput.create(env, options.output);
    cleanups.push(async () => output?.close());
    if (output !== undefined) await copyTombstones(binlog, output);
    const [isUnsafe, newStateId] = [options.unsafe === true, (): number => ++inventory.lastStateId];
    const pendingSplits = new Map<number, Interval>();
    const deps = {
      source,
      inventory,
      output,
      notes,
      listener,
      binlog,
      view,
      corruptionLog,
      isUnsafe,
      pendingSplits,
      newStateId,
    };
    const slots = await salvageReplicas(deps, replicas);
    await output?.put(nodeKey('counter', 0), u32(inventory.lastStateId));
    await output?.finish(directory);
    return {
      problems: source.problems.concat(binlog.corruption),
      slots,
      unassigned: await inventory.describeUnassigned(replicas),
    };
  } finally {
    await closeInOrder(cleanups.reverse());
  }
}

async function readOwner(
  directory: string,
): Promise<{ readonly nodeId: number; readonly view: TopologyView }> {
  const files = readOnlyFiles(directory);
  const identity = await readJson<StoredIdentity>(files, IDENTITY_FILE);
  const topology = identity && (await readTopology(files));
  if (identity === undefined || topology === undefined)
    throw new Error(
      `${directory} is not the data-dir of a node: it has no ${identity ? TOPOLOGY_FILE : IDENTITY_FILE}`,
    );
  const view = new TopologyView(topology);
  if (identity.format !== DIRECTORY_FORMAT || view.featureLevel > FEATURE_LEVEL)
    throw new Error(`data-dir ${directory} was written by another version of Talus; use that version`);
  return { nodeId: identity.nodeId, view };
}

async function prepareOutput(directory: string, output: string): Promise<void> {
  const path = await realpath(output).catch(async () =>
    join(await realpath(dirname(resolve(output))), basename(output)),
  );
  if (`${path}${sep}`.startsWith(`${await realpath(directory)}${sep}`))
    throw new Error(`the output directory must be outside of ${directory}`);
  await mkdir(output, { recursive: true });
  if ((await readdir(output)).some((name) => name !== 'lost+found'))
    throw new Error(`the output directory ${output} is not empty`);
}

/** Without its tombstone, a member that was removed could be created again. */
async function copyTombstones({ index }: BinlogRemains, { binlog }: SalvageOutput): Promise<void> {
  for (const { tombstone } of index.sortedReplicas()) {
    if (!tombstone?.value.length) continue;
    const replicaId = binlog.lastReplicaId + 1;
    await binlog.append([
      { kind: 'birth', replicaId, descriptor: tombstone.value },
      { kind: 'tombstone', replicaId, tombstone: tombstone.value },
    ]);
  }
}
