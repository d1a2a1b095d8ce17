/**
 * The settings that CONFIG SET can change at runtime. Changes last until the node stops. All values of a
 * CONFIG SET are validated before any is applied.
 *
 * An immutable setting may be set to its current value, because tools that write an entire configuration do
 * that.
 */
import { CommandError } from '../../commands/core/command-spec.js';
import { parseDuration, parseSize, type TimeUnit } from '../../runtime/config-parsing.js';
import { adviseOnRedisSetting } from '../../runtime/redis-settings.js';
import { KeyspaceEventConfig, parseEventClasses } from '../pubsub/keyspace-events.js';

/**
 * Validates a value and returns the function that applies it. Throws an Error with Redis' message if the
 * value is invalid.
 */
type Parse = (text: string) => () => void;

export interface LiveSetting {
  /** Returns the value as CONFIG GET shows it. */
  format(): string;
  /** Validates a new value and returns the function that applies it. */
  readonly parse: Parse;
}

export const PERCENTILES_DEFAULT: readonly number[] = [50, 99, 99.9];
const MAX_CLIENTS_MAX = 100_000;
const MIB = 1 << 20;
const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;

export class LiveSettings {
  slowlogLogSlowerThan = 10_000;
  slowlogMaxLen = 128;
  latencyMonitorThreshold = 0;
  /** In milliseconds; 0 means that no client gets BUSY. */
  busyReplyThreshold = 5000;
  latencyTracking = true;
  latencyPercentiles = PERCENTILES_DEFAULT;
  maxClients = 10_000;
  acllogMaxLen = 128;
  trackingTableMaxKeys = 1_000_000;
  /** Seconds after which idle clients are disconnected; 0 disables the timeout. */
  timeout = 0;
  subscriberOutputBufferMax = 32 * MIB;
  snapshotBytesPerSecond = 64 * MIB;
  verifyBytesPerSecond = 256 * 1024 * 1024;
  poolBytes = 1024 * MIB;
  protectedMode = true;
  clusterSlotStatsEnabled = false;
  logLevel: (typeof LOG_LEVELS)[number] = 'info';
  /** The enabled keyspace event classes. CONFIG SET changes them for the entire cluster. */
  readonly keyEvents: KeyspaceEventConfig;
  private readonly byName: ReadonlyMap<string, LiveSetting>;

  /** `config` is the node's configuration at startup. `onChange` is called after each change. */
  constructor(
    config: Readonly<Record<string, unknown>>,
    private readonly onChange: () => void = () => {},
  ) {
    for (const key of NUMBER_SETTINGS) if (typeof config[key] === 'number') this[key] = config[key];
    for (const key of BOOLEAN_SETTINGS) if (typeof config[key] === 'boolean') this[key] = config[key];
    this.logLevel = LOG_LEVELS.find((level) => level === config.logLevel) ?? this.logLevel;
    this.keyEvents = new KeyspaceEventConfig(config.notifyKeyspaceEvents as string | undefined);
    const maxClients = this.integerSetting('maxClients', 1, MAX_CLIENTS_MAX);
    const busyReplyThreshold = this.durationSetting('busyReplyThreshold', 'milliseconds', 0);
    this.byName = new Map<string, LiveSetting>([
      ['slowlog-log-slower-than', this.durationSetting('slowlogLogSlowerThan', 'microseconds', -1)],
      ['slowlog-max-len', this.integerSetting('slowlogMaxLen', 0)],
      ['acllog-max-len', this.integerSetting('acllogMaxLen', 0)],
      ['latency-monitor-threshold', this.durationSetting('latencyMonitorThreshold', 'milliseconds', 0)],
      ['busy-reply-threshold', busyReplyThreshold],
      ['lua-time-limit', busyReplyThreshold],
      ['latency-tracking', this.booleanSetting('latencyTracking')],
      ['latency-tracking-info-percentiles', this.percentilesSetting()],
      ['notify-keyspace-events', this.keyspaceEventsSetting()],
      ['max-clients', maxClients],
      ['maxclients', maxClients],
      ['tracking-table-max-keys', this.integerSetting('trackingTableMaxKeys', 1)],
      ['timeout', this.durationSetting('timeout', 'seconds', 0, 2 ** 31 - 1)],
      ['subscriber-output-buffer-max', this.sizeSetting('subscriberOutputBufferMax', 64 * 1024)],
      // The buffer pool cannot grow beyond its size at startup, because the process has no more memory.
      ['pool-bytes', this.sizeSetting('poolBytes', MIB, this.poolBytes)],
      ['snapshot-bytes-per-second', this.sizeSetting('snapshotBytesPerSecond', MIB)],
      ['verify-bytes-per-second', this.sizeSetting('verifyBytesPerSecond', 0)],
      ['protected-mode', this.booleanSetting('protectedMode')],
      ['cluster-slot-stats-enabled', this.booleanSetting('clusterSlotStatsEnabled')],
      ['log-level', this.logLevelSetting()],
    ]);
  }

  /** The shortest duration that SLOWLOG or LATENCY records. */
  get slowMicros(): number {
    const { slowlogLogSlowerThan: slowLogMicros, latencyMonitorThreshold: thresholdMs } = this;
    return Math.min(
      slowLogMicros < 0 ? Number.POSITIVE_INFINITY : slowLogMicros,
      thresholdMs === 0 ? Number.POSITIVE_INFINITY : thresholdMs * 1000,
    );
  }

  /** Returns the settings for CONFIG GET. They override and extend those of the static configuration. */
  entries(): readonly (readonly [string, string])[] {
    return [...this.byName].map(([name, setting]) => [name, setting.format()] as const);
  }

  /** Changes settings. `currentValues` holds everything that CONFIG GET returns. */
  change(
    changes: readonly (readonly [name: string, value: string])[],
    currentValues: ReadonlyMap<string, string>,
  ): void {
    const names = changes.map(([given]) => given.toLowerCase());
    const setters = changes.map(([given, value]) => {
      const name = given.toLowerCase();
      const currentValue = currentValues.get(name);
      if (currentValue === undefined) {
        throw new CommandError(
          `ERR Unknown option or number of arguments for CONFIG SET - '${given}'${formatAdvice(name)}`,
        );
      }
      try {
        if (names.indexOf(name) !== names.lastIndexOf(name)) throw new Error('duplicate parameter');
        const setting = this.byName.get(name);
        if (setting !== undefined) return setting.parse(value);
        if (value !== currentValue)
          throw new Error(
            `can't set immutable config${PERSISTENCE_SETTINGS.includes(name) ? formatAdvice(name) : ''}`,
          );
        return () => {};
      } catch (error) {
        const about = `(possibly related to argument '${given}')`;
        throw new CommandError(`ERR CONFIG SET failed ${about} - ${(error as Error).message}`);
      }
    });
    for (const setter of setters) setter();
    this.onChange();
  }

  private integerSetting(
    field: (typeof NUMBER_SETTINGS)[number],
    min: number,
    max = Number.MAX_SAFE_INTEGER,
  ): LiveSetting {
    return {
      format: () => String(this[field]),
      parse: (text) => {
        if (!/^-?\d{1,18}$/.test(text)) throw new Error("argument couldn't be parsed into an integer");
        const value = Number(text);
        if (value < min || value > max)
          throw new Error(`argument must be between ${min} and ${max} inclusive`);
        return () => {
          this[field] = value;
        };
      },
    };
  }

  private keyspaceEventsSetting(): LiveSetting {
    return {
      format: () => this.keyEvents.text,
      parse: (text) => {
        if (parseEventClasses(text) === undefined)
          throw new Error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
        return () => this.keyEvents.setClusterWide(text);
      },
    };
  }

  /** Defines a setting in bytes, which also accepts values such as `64mb`. */
  private sizeSetting(field: (typeof NUMBER_SETTINGS)[number], min: number, max?: number): LiveSetting {
    const { format, parse } = this.integerSetting(field, min, max);
    return {
      format,
      parse: (text) => {
        const bytes = parseSize(text);
        if (bytes === undefined) throw new Error('argument must be a memory value');
        return parse(String(bytes));
      },
    };
  }

  /** Defines a setting that is a whole number of `unit`, and also accepts values such as `10s`. */
  private durationSetting(
    field: (typeof NUMBER_SETTINGS)[number],
    unit: TimeUnit,
    min: number,
    max?: number,
  ): LiveSetting {
    const { format, parse } = this.integerSetting(field, min, max);
    return { format, parse: (text) => parse(String(parseDuration(text, unit) ?? text)) };
  }

  private booleanSetting(field: (typeof BOOLEAN_SETTINGS)[number]): LiveSetting {
    return {
      format: () => (this[field] ? 'yes' : 'no'),
      parse: (text) => {
        const token = text.toLowerCase();
        if (token !== 'yes' && token !== 'no') throw new Error("argument must be 'yes' or 'no'");
        return () => {
          this[field] = token === 'yes';
        };
      },
    };
  }

  private logLevelSetting(): LiveSetting {
    return {
      format: () => this.logLevel,
      parse: (text) => {
        const level = LOG_LEVELS.find((candidate) => candidate === text.toLowerCase());
        if (level === undefined)
          throw new Error(`argument(s) must be one of the following: ${LOG_LEVELS.join(', ')}`);
        return () => {
          this.logLevel = level;
        };
      },
    };
  }

  private percentilesSetting(): LiveSetting {
    const name = 'latency-tracking-info-percentiles';
    return {
      format: () => this.latencyPercentiles.join(' '),
      parse: (text) => {
        const tokens = text.split(' ').filter((token) => token !== '');
        if (!tokens.every((token) => /^\d+(\.\d+)?$/.test(token)))
          throw new Error(`Invalid ${name} parameters`);
        const values = tokens.map(Number);
        if (values.some((value) => value > 100))
          throw new Error(`${name} parameters should sit between [0.0,100.0]`);
        return () => {
          this.latencyPercentiles = values;
        };
      },
    };
  }
}

/** Settings that Redis can change at runtime and Talus cannot. Other immutable settings keep Redis' exact error. */
const PERSISTENCE_SETTINGS = ['save', 'appendonly', 'appendfsync'];

function formatAdvice(name: string): string {
  const advice = adviseOnRedisSetting(name);
  return advice === undefined ? '' : ` (${advice})`;
}

/** Names of the settings in the node's configuration. */
const NUMBER_SETTINGS = [
  'slowlogLogSlowerThan',
  'slowlogMaxLen',
  'latencyMonitorThreshold',
  'busyReplyThreshold',
  'maxClients',
  'acllogMaxLen',
  'trackingTableMaxKeys',
  'timeout',
  'subscriberOutputBufferMax',
  'snapshotBytesPerSecond',
  'verifyBytesPerSecond',
  'poolBytes',
] as const;
const BOOLEAN_SETTINGS = ['latencyTracking', 'protectedMode', 'clusterSlotStatsEnabled'] as const;
