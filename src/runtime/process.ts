/**
 * What every Talus process does around its work: its folder, its pid file, its log, its way to stop. The pid file is for people and
 * scripts; who holds the folder is told by its lock (directory-lock.ts).
 *
 * What the operator got wrong ends as an Error of one line; the command line prints it and exits with 1.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setLogger } from '@grpc/grpc-js';
import { destination, type Logger, pino } from 'pino';
import { lockDirectory } from './directory-lock.js';
import { restrictToOwner, setPrivateUmask } from './directory-permissions.js';
import type { Log } from './env.js';
import { LOG_BUFFER_BYTES_MAX, limitLog } from './log-rotation.js';

export interface ProcessDirectory {
  readonly log: Log;
  readonly setLogLevel: (level: ProcessDirectoryOptions['logLevel']) => void;
  /** Writes what is buffered and removes the pid file. */
  close(): Promise<void>;
}

export interface ProcessDirectoryOptions {
  readonly dataDir: string;
  readonly process: string;
  readonly logTo: 'file' | 'stderr';
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
}

/** Makes the folder, refuses one that another live process holds, and opens the log. SIGHUP reopens the log file, for log rotation. */
export async function openProcessDirectory(options: ProcessDirectoryOptions): Promise<ProcessDirectory> {
  const { dataDir } = options;
  setPrivateUmask();
  await checkWritable(dataDir);
  const unlock = await lockDirectory(dataDir);
  await restrictToOwner(dataDir);
  const pidFile = join(dataDir, 'pid');
  const target = options.logTo === 'file' ? join(dataDir, 'log') : 2;
  const logStream = destination({ dest: target, sync: true, append: true, maxLength: LOG_BUFFER_BYTES_MAX });
  limitLog(logStream, target === 2 ? undefined : target);
  // A log that can't be written, for want of room most of all, must not stop what it tells of.
  logStream.on('error', () => {});
  const logger = pino({ level: options.logLevel, base: { process: options.process } }, logStream);
  const log = toLog(logger);
  // grpc-js would write to stderr what we report ourselves.
  setLogger({ error: (...words: readonly unknown[]) => log.warn('grpc', { words: words.map(String) }) });
  const reopenLog = (): void => {
    try {
      logStream.reopen();
      log.info('log file reopened');
    } catch (error) {
      log.warn('failed to reopen the log file; logging continues in the old file', { why: String(error) });
    }
  };
  if (options.logTo === 'file') process.on('SIGHUP', reopenLog);
  await writeFile(pidFile, `${process.pid}\n`);
  return {
    log,
    setLogLevel: (level) => {
      logger.level = level;
    },
    close: async () => {
      process.off('SIGHUP', reopenLog);
      await rm(pidFile, { force: true });
      logger.flush();
      await unlock();
    },
  };
}

const DUPLICATE_SIGNAL_MS = 300;

/**
 * Resolves at the first SIGTERM, or at SIGINT unless a parent stops this process. A second signal ends the process at once. Call it once per
 * process.
 *
 * A server survives SIGHUP, which log rotation sends. A launcher passes `stopOnHangup`, so that its cluster ends when its terminal closes.
 */
export function waitForStopSignal({ stopOnHangup = false } = {}): Promise<void> {
  return new Promise((resolve) => {
    let firstSignalAtMs = 0;
    const stop = (): void => {
      // A Ctrl-C comes from the terminal, and at the same moment from npm.
      if (firstSignalAtMs !== 0 && Date.now() - firstSignalAtMs > DUPLICATE_SIGNAL_MS) process.exit(1);
      firstSignalAtMs ||= Date.now();
      resolve();
    };
    process.on('SIGTERM', stop);
    // Ctrl-C in a terminal, or the terminal's end, reaches the children of `talus start` too: they leave it to their parent.
    const isChild = process.env.TALUS_STOPPED_BY_PARENT === '1';
    process.on('SIGINT', isChild ? () => {} : stop);
    process.on('SIGHUP', stopOnHangup ? stop : () => {});
    // And end with it, however that one ended; which is no second word where it has told them before.
    if (process.env.TALUS_STOP_WITH_STDIN === '1')
      process.stdin.on('end', () => firstSignalAtMs !== 0 || stop()).resume();
  });
}

function toLog(logger: Logger): Log {
  return {
    debug: (message, fields) => logger.debug(fields ?? {}, message),
    info: (message, fields) => logger.info(fields ?? {}, message),
    warn: (message, fields) => logger.warn(fields ?? {}, message),
    error: (message, fields) => logger.error(fields ?? {}, message),
  };
}

async function checkWritable(directory: string): Promise<void> {
  try {
    await mkdir(directory, { recursive: true });
    const probe = join(directory, '.writable');
    await writeFile(probe, '');
    await rm(probe);
  } catch (error) {
    throw new Error(
      `data-dir ${directory} is not writable: ${(error as NodeJS.ErrnoException).code ?? String(error)}`,
    );
  }
}
