/** Implements `talus config check`, which validates a configuration without starting a process. */
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { nodeConfigSchema } from '../../node/config/config.js';
import { pmConfigSchema } from '../../pm/config.js';
import { addConfigOptions } from '../../runtime/config.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { defaultDataDirectory, nodePaths } from './node-directory.js';

interface CheckOptions {
  readonly config?: string;
  readonly dataDir?: string;
}

export function registerConfig(program: Command): void {
  const check = program
    .command('config')
    .description('check a configuration')
    .command('check')
    .description('report all problems in a configuration, without starting or writing anything');
  const node = check
    .command('node [file]', { isDefault: true })
    .description(
      "check a node's file, environment and flags (default file: the node.yaml of `talus init` or `talus join`)",
    );
  addConfigOptions(node, nodeConfigSchema).action((file: string | undefined, options: CheckOptions) =>
    runCheck('node', file, options),
  );
  const pm = check
    .command('pm [file]')
    .description("check a placement manager's file, environment and flags");
  addConfigOptions(pm, pmConfigSchema).action((file: string | undefined, options: CheckOptions) =>
    runCheck('pm', file, options),
  );
}

async function runCheck(
  role: 'node' | 'pm',
  argument: string | undefined,
  options: CheckOptions,
): Promise<void> {
  if (argument !== undefined && options.config !== undefined)
    throw new Error('specify the file either as an argument or with --config, not both');
  const { checkNodeConfig, checkPmConfig } = await import('./config-checks.js');
  const file = argument ?? options.config ?? (role === 'node' ? findNodeFile(options) : undefined);
  const sources = { file, flags: { ...options }, env: process.env };
  const check = role === 'node' ? checkNodeConfig : checkPmConfig;
  const { problems, warnings } = await check(sources, systemEnv(silentLog).wallMs());
  const count = problems.length === 1 ? '1 problem' : `${problems.length || 'no'} problems`;
  const lines = [
    ...problems.map((text) => `error: ${text}`),
    ...warnings.map((text) => `warning: ${text}`),
    `${count} found in the ${role === 'pm' ? 'PM' : role} configuration (${file ?? 'no file'})`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
  if (problems.length > 0) process.exitCode = 1;
}

function findNodeFile({ dataDir }: CheckOptions): string | undefined {
  const { configFile } = nodePaths(dataDir ?? process.env.TALUS_DATA_DIR ?? defaultDataDirectory());
  return existsSync(configFile) ? configFile : undefined;
}
