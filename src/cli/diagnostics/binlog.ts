/**
 * `talus binlog`: reads a node's binlog, running or not, and changes nothing.
 *
 * `dump` prints what is in it. `verify` names every damaged place and ends with exit code 1 if there is one.
 */
import type { Command } from 'commander';
import type { Inspection } from '../../node/disk/binlog-tool.js';
import { integerOption } from '../common/admin-client.js';

interface DumpOptions {
  readonly replica?: number;
  readonly from?: number;
  readonly json?: boolean;
}

export function registerBinlog(program: Command): void {
  const binlog = program.command('binlog').description("read a node's binlog");
  binlog
    .command('dump <dir>')
    .description('print every frame and entry')
    .option('--replica <n>', 'of this replica only', integerOption('replica', 1))
    .option('--from <index>', 'entries from this index on, and nothing else', integerOption('from', 1))
    .option('--json', 'one JSON object a line')
    .action(async (dir: string, { replica, from, json }: DumpOptions) => {
      const { dumpBinlog, formatDumpLine } = await import('../../node/disk/binlog-tool.js');
      const filter = { ...(replica && { replicaId: replica }), ...(from && { from }) };
      const inspection = await dumpBinlog(dir, filter, (line) => {
        process.stdout.write(`${json ? JSON.stringify(line) : formatDumpLine(line)}\n`);
      });
      for (const location of inspection.corruption) process.stderr.write(`damage: ${location}\n`);
    });
  binlog
    .command('verify <dir>')
    .description('look for damage; exit code 1 if there is any')
    .action(async (dir: string) => {
      const { verifyBinlog } = await import('../../node/disk/binlog-tool.js');
      const inspection = await verifyBinlog(dir);
      process.stdout.write(`${formatInspection(inspection)}\n`);
      if (inspection.corruption.length > 0) process.exitCode = 1;
    });
}

function formatInspection({ corruption, tornBytes, ...inspection }: Inspection): string {
  const lines = corruption.map((location) => `damage: ${location}`);
  if (tornBytes > 0)
    lines.push(
      `the last batch is not whole (${tornBytes} bytes): being written, or torn by a crash, which is no damage`,
    );
  const totals = `${inspection.segments} segments, ${inspection.bytes} bytes, ${inspection.frames} frames, ${inspection.replicas} replicas`;
  const problemCount = corruption.length === 1 ? '1 damaged place' : `${corruption.length} damaged places`;
  lines.push(`${totals}: ${corruption.length === 0 ? 'whole' : problemCount}`);
  return lines.join('\n');
}
