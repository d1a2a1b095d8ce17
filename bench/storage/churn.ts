/**
 * The `churn` scenario: replaces random 5 KB hashes at full speed on one node, and compares the peak size of its
 * storage engine with the size after `talus compact`. Each hash is just large enough to be stored in pages.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { TalusServer } from '../capacity/servers.js';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';
import { formatMb, readDiskUsage } from '../probes/disk-usage.js';
import type { StorageBench } from './runner.js';

const MIB = 1024 * 1024;
const KEYS = 100_000;
const FIELDS = 10;
const FIELD_BYTES = 500;
const SECONDS = 600;
const DEPTH = 128;
const SAMPLE_MS = 250;
const PERIODS = 20;
const POOL_BYTES = 256 * MIB;
/** Two value log files of growth before writers are slowed the most, one that is being rewritten, and LevelDB's logs. */
const ALLOWANCE_BYTES = 256 * MIB;

export async function runChurn({ report, scale, table }: StorageBench): Promise<void> {
  const [keys, seconds] = [Math.round(KEYS * scale), SECONDS * scale];
  const server = await TalusServer.startSingle({ poolBytes: POOL_BYTES });
  try {
    const engineBytes = async (): Promise<number> =>
      (await readDiskUsage(join(server.directory, 'engine'))).bytes;
    const client = await PipelinedClient.open(server.address.port);
    let [loaded, replaced, peakBytes] = [0, 0, 0];
    await replaceHashes(client, () => (loaded < keys ? loaded++ : undefined));
    const endMs = performance.now() + seconds * 1000;
    const churn = replaceHashes(client, () => {
      if (performance.now() >= endMs) return undefined;
      replaced++;
      return randomInt(keys);
    });
    for (let period = 1; period <= PERIODS; period++) {
      const [periodSeconds, replacedBefore] = [seconds / PERIODS, replaced];
      let bytes = 0;
      for (; performance.now() < endMs - (PERIODS - period) * periodSeconds * 1000; await sleep(SAMPLE_MS))
        bytes = Math.max(bytes, await engineBytes());
      peakBytes = Math.max(peakBytes, bytes);
      const rate = Math.round((replaced - replacedBefore) / periodSeconds);
      report.line(
        `  ${Math.round(period * periodSeconds)} s: ${rate} hashes/s, peak ${formatMb(bytes)} MB; ${await describeEngine(server)}`,
      );
    }
    await churn;
    client.close();
    const delaySeconds = await server.cluster.metric(1, 'talus_write_delay_seconds_total');
    const { code, stderr } = await server.cluster.talus('compact');
    if (code !== 0) throw new Error(stderr);
    const compactedBytes = await engineBytes();
    const limitBytes = 2 * compactedBytes + ALLOWANCE_BYTES;
    const errors = summarizeErrors([client]);
    report.check(`errors: ${errors || 'none'}`, errors === '');
    report.below('peak engine size', peakBytes / 1e6, Math.round(limitBytes / 1e6), 'MB');
    const addRow = table(
      [`One node, ${keys} hashes of 5 KB, replaced at random for ${seconds} s.`],
      ['Hashes/s', 'Peak MB', 'Compacted MB', 'Twice that plus 256 MiB', 'Writes delayed, s'],
    );
    addRow([
      (replaced / seconds).toFixed(0),
      ...[peakBytes, compactedBytes, limitBytes].map(formatMb),
      delaySeconds.toFixed(0),
    ]);
  } finally {
    await server.stop();
  }
}

async function describeEngine({ cluster }: TalusServer): Promise<string> {
  const [tables, log, garbage, collected] = await Promise.all(
    ['engine_table_bytes', 'value_log_bytes', 'garbage_bytes', 'value_log_collected_bytes_total'].map(
      async (name) => formatMb(await cluster.metric(1, `talus_${name}`)),
    ),
  );
  return `tables ${tables}, value log ${log}, garbage ${garbage}, collected ${collected}`;
}

/** Replaces hashes with incompressible ones until `nextKey` returns undefined. */
async function replaceHashes(client: PipelinedClient, nextKey: () => number | undefined): Promise<void> {
  const noise = randomBytes(4 * MIB);
  const drive = async (): Promise<void> => {
    for (let key = nextKey(); key !== undefined; key = nextKey()) {
      const start = randomInt(noise.length - FIELDS * FIELD_BYTES);
      const fields = Array.from({ length: FIELDS }, (_, at) => [
        `field:${at}`,
        noise.subarray(start + at * FIELD_BYTES, start + (at + 1) * FIELD_BYTES),
      ]);
      await Promise.all([
        client.send(command('DEL', `hash:${key}`)),
        client.send(command('HSET', `hash:${key}`, ...fields.flat())),
      ]);
    }
  };
  await Promise.all(Array.from({ length: DEPTH }, drive));
}
