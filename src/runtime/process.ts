/**
 * The setup that all Talus server processes share: the data directory, the pid file, the log, and signal
 * handling. The pid file is only for operators and scripts. Ownership of the directory is determined by its
 * lock (`runtime/directory-lock.ts`).
 *
 * Operator errors are thrown as one-line errors. The command line prints them and exits with status 1.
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
  /** Flushes the log, removes the pid file and releases the lock. */
  close(): Promise<void>;
}

export interface ProcessDirectoryOptions {
  readonly dataDir: string;
  readonly process: string;
  readonly logTo: 'file' | 'stderr';
  readonly logLevel: 'debug' | 'info' | 'warn' | 'error';
}

/**
 * Creates and locks the data directory, and opens the log. Rejects if another running process holds the
 * directory. SIGHUP reopens the log file, to support log rotation.
 */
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
  // A failure to write the log, usually because the disk is full, must not stop the process.
  logStream.on('error', () => {});
  const logger = pino({ level: options.logLevel, base: { process: options.process } }, logStream);
  const log = toLog(logger);
  // Without this, grpc-js would write errors to stderr that Talus already reports itself.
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
 * Resolves on the first SIGTERM, or on SIGINT unless a parent process is responsible for stopping this one. A
 * second signal exits the process immediately. Call this once per process.
 *
 * A server ignores SIGHUP here, because log rotation sends it. A launcher passes `stopOnHangup`, so that its
 * cluster stops when its terminal closes.
 */
export function waitForStopSignal({ stopOnHangup = false } = {}): Promise<void> {
  return new Promise((resolve) => {
    let firstSignalAtMs = 0;
    const stop = (): void => {
      // One Ctrl-C arrives twice, from the terminal and from npm, so ignore a second signal that follows
      // immediately.
      if (firstSignalAtMs !== 0 && Date.now() - firstSignalAtMs > DUPLICATE_SIGNAL_MS) process.exit(1);
      firstSignalAtMs ||= Date.now();
      resolve();
    };
    process.on('SIGTERM', stop);
    // Ctrl-C and a closing terminal also signal the children of `talus start`. They ignore these signals and
    // let the parent stop them.
    const isChild = process.env.TALUS_STOPPED_BY_PARENT === '1';
    process.on('SIGINT', isChild ? () => {} : stop);
    process.on('SIGHUP', stopOnHangup ? stop : () => {});
    // Stop when stdin closes, which means that the parent has exited. This does not count as a second signal
    // if the parent already sent one.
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
