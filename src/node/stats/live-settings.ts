/**
 * The settings that CONFIG SET changes while the node runs, until it stops. Each is checked before any is changed.
 *
 * A setting that can't be changed may be "set" to its present value: tools that write a whole configuration do so.
 */
import { CommandError } from '../../commands/core/command-spec.js';
import { sizeOf } from '../../runtime/config-parsing.js';
import { EventClasses, lettersOf } from '../pubsub/keyspace-events.js';

/** Checks a value and returns the function that sets it. Throws an Error with Redis' words for an invalid value. */
type Read = (text: string) => () => void;

export interface LiveSetting {
  /** The value as CONFIG GET shows it. */
  show(): string;
  /** Checks a new value; the returned function sets it. */
  readonly read: Read;
}

export const PERCENTILES_DEFAULT: readonly number[] = [50, 99, 99.9];
const MAX_CLIENTS_MAX = 100_000;
const MIB = 1 << 20;
const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;

export class LiveSettings {
  slowlogLogSlowerThan = 10_000;
  slowlogMaxLen = 128;
  latencyMonitorThreshold = 0;
  latencyTracking = true;
  latencyPercentiles = PERCENTILES_DEFAULT;
  maxClients = 10_000;
  acllogMaxLen = 128;
  trackingTableMaxKeys = 1_000_000;
  /** Seconds after which idle clients are disconnected; 0: never. */
  timeout = 0;
  subscriberOutputBufferMax = 32 * MIB;
  snapshotBytesPerSecond = 64 * MIB;
  verifyBytesPerSecond = MIB / 8;
  poolBytes = 1024 * MIB;
  protectedMode = true;
  clusterSlotStatsEnabled = false;
  logLevel: (typeof LOG_LEVELS)[number] = 'info';
  /** Classes of key events; CONFIG SET changes them for the whole cluster. */
  readonly keyEvents: EventClasses;
  private readonly byName: ReadonlyMap<string, LiveSetting>;

  /** `start`: the node's configuration. `changed` runs after each change. */
  constructor(
    start: Readonly<Record<string, unknown>>,
    private readonly changed: () => void = () => {},
  ) {
    for (const key of NUMBERS) if (typeof start[key] === 'number') this[key] = start[key];
    for (const key of SWITCHES) if (typeof start[key] === 'boolean') this[key] = start[key];
    this.logLevel = LOG_LEVELS.find((level) => level === start.logLevel) ?? this.logLevel;
    this.keyEvents = new EventClasses(start.notifyKeyspaceEvents as string | undefined);
    const maxClients = this.whole('maxClients', 1, MAX_CLIENTS_MAX);
    this.byName = new Map<string, LiveSetting>([
      ['slowlog-log-slower-than', this.whole('slowlogLogSlowerThan', -1)],
      ['slowlog-max-len', this.whole('slowlogMaxLen', 0)],
      ['acllog-max-len', this.whole('acllogMaxLen', 0)],
      ['latency-monitor-threshold', this.whole('latencyMonitorThreshold', 0)],
      ['latency-tracking', this.onOrOff('latencyTracking')],
      ['latency-tracking-info-percentiles', this.percentiles()],
      ['notify-keyspace-events', this.eventClasses()],
      ['max-clients', maxClients],
      ['maxclients', maxClients],
      ['tracking-table-max-keys', this.whole('trackingTableMaxKeys', 1)],
      ['timeout', this.whole('timeout', 0, 2 ** 31 - 1)],
      ['subscriber-output-buffer-max', this.size('subscriberOutputBufferMax', 64 * 1024)],
      // The pool can't grow beyond its size at the start: the process has no more memory.
      ['pool-bytes', this.size('poolBytes', MIB, this.poolBytes)],
      ['snapshot-bytes-per-second', this.size('snapshotBytesPerSecond', MIB)],
      ['verify-bytes-per-second', this.size('verifyBytesPerSecond', 0)],
      ['protected-mode', this.onOrOff('protectedMode')],
      ['cluster-slot-stats-enabled', this.onOrOff('clusterSlotStatsEnabled')],
      ['log-level', this.levels()],
    ]);
  }

  /** The shortest duration that SLOWLOG or LATENCY records. */
  get slowMicros(): number {
    const { slowlogLogSlowerThan: slower, latencyMonitorThreshold: thresholdMs } = this;
    return Math.min(
      slower < 0 ? Number.POSITIVE_INFINITY : slower,
      thresholdMs === 0 ? Number.POSITIVE_INFINITY : thresholdMs * 1000,
    );
  }

  /** Settings that CONFIG GET shows in place of the configuration's, and in addition to them. */
  shown(): readonly (readonly [string, string])[] {
    return [...this.byName].map(([name, setting]) => [name, setting.show()] as const);
  }

  /** Changes settings. `known`: everything that CONFIG GET shows. */
  change(
    changes: readonly (readonly [name: string, value: string])[],
    known: ReadonlyMap<string, string>,
  ): void {
    const names = changes.map(([given]) => given.toLowerCase());
    const apply = changes.map(([given, value]) => {
      const name = given.toLowerCase();
      const now = known.get(name);
      if (now === undefined) {
        throw new CommandError(`ERR Unknown option or number of arguments for CONFIG SET - '${given}'`);
      }
      try {
        if (names.indexOf(name) !== names.lastIndexOf(name)) throw new Error('duplicate parameter');
        const setting = this.byName.get(name);
        if (setting !== undefined) return setting.read(value);
        if (value !== now) throw new Error("can't set immutable config");
        return () => {};
      } catch (why) {
        const about = `(possibly related to argument '${given}')`;
        throw new CommandError(`ERR CONFIG SET failed ${about} - ${(why as Error).message}`);
      }
    });
    for (const one of apply) one();
    this.changed();
  }

  private whole(field: (typeof NUMBERS)[number], least: number, most = Number.MAX_SAFE_INTEGER): LiveSetting {
    return {
      show: () => String(this[field]),
      read: (text) => {
        if (!/^-?\d{1,18}$/.test(text)) throw new Error("argument couldn't be parsed into an integer");
        const value = Number(text);
        if (value < least || value > most)
          throw new Error(`argument must be between ${least} and ${most} inclusive`);
        return () => {
          this[field] = value;
        };
      },
    };
  }

  private eventClasses(): LiveSetting {
    return {
      show: () => this.keyEvents.text,
      read: (text) => {
        if (lettersOf(text) === undefined)
          throw new Error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
        return () => this.keyEvents.choose(text);
      },
    };
  }

  /** A setting in bytes, also written like `64mb`. */
  private size(field: (typeof NUMBERS)[number], least: number, most?: number): LiveSetting {
    const { show, read } = this.whole(field, least, most);
    return {
      show,
      read: (text) => {
        const bytes = sizeOf(text);
        if (bytes === undefined) throw new Error('argument must be a memory value');
        return read(String(bytes));
      },
    };
  }

  private onOrOff(field: (typeof SWITCHES)[number]): LiveSetting {
    return {
      show: () => (this[field] ? 'yes' : 'no'),
      read: (text) => {
        const word = text.toLowerCase();
        if (word !== 'yes' && word !== 'no') throw new Error("argument must be 'yes' or 'no'");
        return () => {
          this[field] = word === 'yes';
        };
      },
    };
  }

  private levels(): LiveSetting {
    return {
      show: () => this.logLevel,
      read: (text) => {
        const level = LOG_LEVELS.find((one) => one === text.toLowerCase());
        if (level === undefined)
          throw new Error(`argument(s) must be one of the following: ${LOG_LEVELS.join(', ')}`);
        return () => {
          this.logLevel = level;
        };
      },
    };
  }

  private percentiles(): LiveSetting {
    const name = 'latency-tracking-info-percentiles';
    return {
      show: () => this.latencyPercentiles.join(' '),
      read: (text) => {
        const parts = text.split(' ').filter((word) => word !== '');
        if (!parts.every((word) => /^\d+(\.\d+)?$/.test(word))) throw new Error(`Invalid ${name} parameters`);
        const values = parts.map(Number);
        if (values.some((value) => value > 100))
          throw new Error(`${name} parameters should sit between [0.0,100.0]`);
        return () => {
          this.latencyPercentiles = values;
        };
      },
    };
  }
}

/** Names of the settings in the node's configuration. */
const NUMBERS = [
  'slowlogLogSlowerThan',
  'slowlogMaxLen',
  'latencyMonitorThreshold',
  'maxClients',
  'acllogMaxLen',
  'trackingTableMaxKeys',
  'timeout',
  'subscriberOutputBufferMax',
  'snapshotBytesPerSecond',
  'verifyBytesPerSecond',
  'poolBytes',
] as const;
const SWITCHES = ['latencyTracking', 'protectedMode', 'clusterSlotStatsEnabled'] as const;
