/**
 * `talus pm move`: brings a living cluster's placement manager and its metadata into the nodes, or to a PM process.
 */
import type { Command } from 'commander';
import { pmConfigSchema } from '../../pm/config.js';
import type { MigrationReport } from '../../pm/migration/command.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { loadConfig } from '../../runtime/config.js';
import { addClientOptions, formatCount, resolveClientOptions } from '../common/admin-client.js';

interface MoveOptions extends Readonly<Record<string, unknown>> {
  readonly toNodes?: boolean;
  readonly toPm?: string;
  readonly dryRun?: boolean;
}

const ADDRESSES_PRINTED_MAX = 3;

export function registerPmMove(pm: Command): void {
  const command = pm
    .command('move')
    .description('move the manager and its metadata into the nodes, or to a PM process, while clients work')
    .option('--to-nodes', 'into the nodes, which all need manager: true')
    .option('--to-pm <file>', 'to the PM that this YAML file configures; start that PM afterwards')
    .option('--dry-run', 'only say whether it can be done, and which settings would differ');
  addClientOptions(command).action(
    async ({ toNodes = false, toPm, dryRun = false, ...flags }: MoveOptions) => {
      if (toNodes === (toPm !== undefined)) throw new Error('expected either --to-nodes or --to-pm <file>');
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
  const startHint = file === undefined ? [] : [`If that PM doesn't run yet: talus pm --config ${file}`];
  if (kind === 'there') return [`${cluster}: the metadata is with ${description} already`, ...startHint];
  if (kind === 'possible')
    return [`${cluster}: the metadata can move to ${description}; nothing was changed`];
  const moved = `${cluster}, ${formatCount(state.nodes.length, 'node')}: the metadata has moved to ${description}`;
  if (file !== undefined)
    return [
      moved,
      'The old manager decides nothing any more; if it is a PM process, stop it.',
      `Start the new one now, and the nodes find it: talus pm --config ${file}`,
    ];
  const addresses = managerAddresses(state.nodes).slice(0, ADDRESSES_PRINTED_MAX).join(',');
  return [
    moved,
    'The old PM decides nothing any more: stop it.',
    `Commands and new nodes ask any node from now on: --pm ${addresses}`,
  ];
}

function differenceLines({ kind, differences }: MigrationReport): readonly string[] {
  if (kind === 'there' || differences.length === 0) return [];
  return [
    'These settings are in configuration files, and differ:',
    ...differences.map((line) => `  ${line}`),
  ];
}
