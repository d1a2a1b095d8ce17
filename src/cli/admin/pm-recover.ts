/**
 * `talus pm recover`: founds PM's lost metadata anew from the nodes.
 */
import type { Command } from 'commander';
import { type PmConfig, pmConfigSchema } from '../../pm/config.js';
import type { RecoverRequest } from '../../pm/recover-metadata.js';
import { loadSecurityFromSettings } from '../../rpc/security/credentials.js';
import { addConfigOptions, collectListOption, loadConfig } from '../../runtime/config.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { localCredentialsFor } from '../common/local-credentials.js';

interface RecoverOptions extends Readonly<Record<string, unknown>> {
  readonly config?: string;
  readonly fromNodes: readonly string[];
  readonly without?: readonly string[];
  readonly inNodes?: boolean;
}

async function recoverInNodes(config: PmConfig, request: RecoverRequest): Promise<void> {
  const pm = await import('../../pm/recover-metadata.js');
  const { node, topology } = await pm.recoverMetadataInNodes(
    request,
    loadSecurityFromSettings(config),
    systemEnv(silentLog),
  );
  process.stdout.write(
    `cluster ${topology.clusterId}: ${node.name} begins the placement manager anew, with ${topology.nodes.length} nodes\n`,
  );
}

export function registerPmRecover(pm: Command): void {
  const command = pm
    .command('recover')
    .description('found lost metadata anew from what the nodes keep of it; then start PM')
    .requiredOption(
      '--from-nodes <host:port,...>',
      'peer port of a node, which names the others (9421 for the first)',
      collectListOption,
    )
    .option('--without <node,...>', 'nodes that are lost for good and need not answer', collectListOption)
    .option(
      '--in-nodes',
      'the nodes carry the placement manager (manager: true): one of them begins it anew',
    );
  addConfigOptions(command, pmConfigSchema).action(
    async ({ fromNodes, without = [], inNodes = false, ...flags }: RecoverOptions) => {
      // A PM's file has credentials of its own.
      const localCredentials =
        inNodes && flags.config === undefined ? await localCredentialsFor(fromNodes, flags) : {};
      const config = loadConfig(pmConfigSchema, {
        file: flags.config,
        flags: { ...localCredentials, ...flags },
        env: process.env,
      });
      if (inNodes) return recoverInNodes(config, { fromNodes, without });
      const { recoverMetadata } = await import('../../pm/recover-metadata.js');
      const { cluster, nodes, tables } = await recoverMetadata(config, { fromNodes, without });
      process.stdout.write(
        `cluster ${cluster.clusterId}: metadata of ${nodes.length} nodes and ${tables.length} tables founded anew; start PM now\n`,
      );
    },
  );
}
