/**
 * Implements `talus pm move`, which migrates the placement manager (PM) and its metadata while the cluster is
 * running: either to the built-in PM of the nodes, or to a separate PM process.
 */

import type { Command } from 'commander';
import { pmConfigSchema } from '../../pm/config.js';
import type { MigrationReport } from '../../pm/migration/command.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { loadConfig } from '../../runtime/config.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, resolveClientOptions } from '../common/admin-client.js';

interface MoveOptions extends Readonly<Record<string, unknown>> {
  readonly toNodes?: boolean;
  readonly toPm?: string;
  readonly dryRun?: boolean;
}

const ADDRESSES_PRINTED_MAX = 3;

export function registerPmMove(pm: Command): void {
  const command = pm
    .command('move')
    .description(
      'migrate the cluster metadata to the built-in placement manager (PM) or to a separate PM process, without interrupting clients',
    )
    .option('--to-nodes', 'migrate to the built-in PM; all nodes must be configured with manager: true')
    .option(
      '--to-pm <file>',
      'migrate to the PM process configured by this YAML file; start that process afterwards',
    )
    .option(
      '--dry-run',
      'only check whether the migration is possible, and list the settings that would differ',
    );
  addClientOptions(command).action(
    async ({ toNodes = false, toPm, dryRun = false, ...flags }: MoveOptions) => {
      if (toNodes === (toPm !== undefined))
        throw new Error('specify exactly one of --to-nodes and --to-pm <file>');
      const config =
        toPm === undefined ? undefined : loadConfig(pmConfigSchema, { file: toPm, env: process.env });
      const source = await resolveClientOptions(flags);
      const { moveIntoNodes, moveToProcess } = await import('../../pm/migration/command.js');
      const report = await (config === undefined
        ? moveIntoNodes(source, dryRun)
        : moveToProcess(source, config, dryRun));
      process.stdout.write(`${[...outcomeLines(report, toPm), ...differenceLines(report)].join('\n')}\n`);
    },
  );
}

function outcomeLines(
  { kind, state, description }: MigrationReport,
  file: string | undefined,
): readonly string[] {
  const cluster = `cluster ${state.cluster.clusterId}`;
  const startHint =
    file === undefined ? [] : [`If that PM is not running yet, start it with: talus pm --config ${file}`];
  if (kind === 'alreadyMoved')
    return [`${cluster}: the metadata has already been migrated to ${description}`, ...startHint];
  if (kind === 'possible')
    return [`${cluster}: the metadata can be migrated to ${description} (dry run, nothing was changed)`];
  const moved = `${cluster} (${plural(state.nodes.length, 'node')}): migrated the metadata to ${description}`;
  if (file !== undefined)
    return [
      moved,
      'The old PM is no longer active. If it is a separate process, stop it.',
      `Start the new PM now; the nodes will connect to it automatically: talus pm --config ${file}`,
    ];
  const addresses = managerAddresses(state.nodes).slice(0, ADDRESSES_PRINTED_MAX).join(',');
  return [
    moved,
    'The old PM is no longer active. Stop its process.',
    `Admin commands and new nodes can now connect to any node: --pm ${addresses}`,
  ];
}

function differenceLines({ kind, differences }: MigrationReport): readonly string[] {
  if (kind === 'alreadyMoved' || differences.length === 0) return [];
  return [
    'The following settings come from configuration files and differ between the old and the new PM:',
    ...differences.map((line) => `  ${line}`),
  ];
}
