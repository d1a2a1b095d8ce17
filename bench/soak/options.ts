/** The soak test's options, and the sizes and intervals that follow from them. */
import { existsSync, readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { invalidOption, OptionValues, parseArgs } from '../arguments.js';

export const MIB = 2 ** 20;

export interface SoakOptions {
  /** The duration of the load, without the setup and the final comparisons. */
  readonly seconds: number;
  readonly poolBytes: number;
  /** Operations per second, for all clients together. Most operations send several commands. */
  readonly rate: number;
  /** A directory for data and logs that is kept even if the test passes. */
  readonly directory: string | undefined;
  readonly dataBytes: number;
  readonly cacheBytes: number;
  /** Backups make the binlog grow to its limit, so that limit must be reached early in the run. */
  readonly binlogBytes: number;
  readonly backupSeconds: number;
  /** How long a killed machine stays down. */
  readonly downSeconds: number;
}

const clamp = (value: number, min: number, max: number): number => Math.min(max, Math.max(min, value));

export function parseSoakOptions(args: readonly string[]): SoakOptions {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: 'string', default: '120' },
      'pool-bytes': { type: 'string', default: '32MiB' },
      rate: { type: 'string', default: '150' },
      directory: { type: 'string' },
    },
  });
  const parsed = new OptionValues(values);
  const seconds = parsed.number('minutes', 1) * 60;
  const poolBytes = parsed.bytes('pool-bytes');
  if (poolBytes < MIB) throw invalidOption('pool-bytes', values['pool-bytes'], 'at least 1MiB');
  const directory = values.directory === undefined ? undefined : resolve(values.directory);
  if (directory !== undefined && existsSync(directory) && readdirSync(directory).length > 0)
    throw invalidOption('directory', directory, 'a new or empty directory');
  return {
    seconds,
    poolBytes,
    rate: parsed.number('rate', 20),
    directory,
    dataBytes: 10 * poolBytes,
    cacheBytes: Math.max(MIB, Math.round(poolBytes / 4)),
    binlogBytes: clamp(2 * Math.round(poolBytes / MIB), 32, 256) * MIB,
    backupSeconds: clamp(Math.round(seconds / 60), 5, 60),
    downSeconds: clamp(seconds / 120, 4, 30),
  };
}
