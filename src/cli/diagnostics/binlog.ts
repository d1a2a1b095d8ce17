/**
 * Implements `talus binlog`, a read-only tool for inspecting a node's binlog (its Raft log). The node may be
 * running or stopped.
 *
 * `dump` prints the contents. `verify` reports every corrupt location and exits with code 1 if it finds any.
 */
import type { Command } from 'commander';
import type { Inspection } from '../../node/disk/binlog-tool.js';
import { plural } from '../../util/plural.js';
import { integerOption } from '../common/admin-client.js';

interface DumpOptions {
  readonly replica?: number;
  readonly from?: number;
  readonly json?: boolean;
}

export function registerBinlog(program: Command): void {
  const binlog = program.command('binlog').description("inspect a node's binlog (Raft log)");
  binlog
    .command('dump <dir>')
    .description('print all frames and entries in the binlog')
    .option(
      '--replica <n>',
      'only print records of the replica with this ID',
      integerOption('replica', 1, Number.MAX_SAFE_INTEGER),
    )
    .option(
      '--from <index>',
      'only print entries, starting at this log index',
      integerOption('from', 1, Number.MAX_SAFE_INTEGER),
    )
    .option('--json', 'print one JSON object per line')
    .action(async (dir: string, { replica, from, json }: DumpOptions) => {
      const { dumpBinlog, formatDumpLine } = await import('../../node/disk/binlog-tool.js');
      const filter = { ...(replica && { replicaId: replica }), ...(from && { from }) };
      const inspection = await dumpBinlog(dir, filter, (line) => {
        process.stdout.write(`${json ? JSON.stringify(line) : formatDumpLine(line)}\n`);
      });
      for (const location of inspection.corruption) process.stderr.write(`corruption: ${location}\n`);
    });
  binlog
    .command('verify <dir>')
    .description('check the binlog for corruption; exits with code 1 if any is found')
    .action(async (dir: string) => {
      const { verifyBinlog } = await import('../../node/disk/binlog-tool.js');
      const inspection = await verifyBinlog(dir);
      process.stdout.write(`${formatInspection(inspection)}\n`);
      if (inspection.corruption.length > 0) process.exitCode = 1;
    });
}

function formatInspection({ corruption, tornBytes, ...inspection }: Inspection): string {
  const lines = corruption.map((location) => `corruption: ${location}`);
  if (tornBytes > 0)
    lines.push(
      `the last batch is incomplete (${plural(tornBytes, 'byte')}): it is still being written or was interrupted by a crash; this is not corruption`,
    );
  const totals = `${plural(inspection.segments, 'segment')}, ${plural(inspection.bytes, 'byte')}, ${plural(inspection.frames, 'frame')}, ${plural(inspection.replicas, 'replica')}`;
  const problemCount =
    corruption.length === 1 ? '1 corrupt location' : `${corruption.length} corrupt locations`;
  lines.push(`${totals}: ${corruption.length === 0 ? 'no corruption found' : problemCount}`);
  return lines.join('\n');
}
