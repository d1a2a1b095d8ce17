/**
 * Configuration loading for all Talus processes. Every setting can come from a YAML file, a command-line flag
 * or an environment variable. For example, the schema key `bootstrapNodes` is `bootstrap-nodes` in YAML,
 * `--bootstrap-nodes` as a flag, and `TALUS_BOOTSTRAP_NODES` in the environment.
 *
 * The order of precedence is flag, environment, file, default. Every error names the key, the source of the
 * value, the value, and what was expected. An unknown key is rejected, with a suggestion of a similar key, or
 * with advice if it is a Redis setting.
 *
 * A key marked with `.meta({ secret: true })` cannot be set by a flag or in the YAML file, where other users
 * might read it. It comes from its environment variable, or from a separate file that the ordinary setting
 * `<key>-file` points to. If the schema also has a `<key>File` key, that key receives the path of the file.
 *
 * Keys that end in `dir` or `file` are paths. If Kubernetes has a Service named `talus`, it sets variables
 * such as `TALUS_PORT=tcp://10.0.0.7:9221` in every pod. Such values are not meant as settings, and are
 * ignored with a warning.
 */
import { readFileSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { isMap, isScalar, LineCounter, parseDocument } from 'yaml';
import { z } from 'zod';
import {
  decodeText,
  expandPath,
  isValidText,
  normalizeWhitespace,
  parseDuration,
  parseSize,
  readSecretFile,
  type TimeUnit,
} from './config-parsing.js';
import { suggestSetting } from './config-suggestions.js';
import { adviseOnRedisSetting, explainRedisConf } from './redis-settings.js';

/** A configuration error, with a one-line message for the operator. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';

  /** `details` are the lines of a longer explanation, which `talus config check` prints instead. */
  constructor(
    message: string,
    readonly details?: readonly string[],
  ) {
    super(message);
  }
}

export interface ConfigReport<Config> {
  /** The configuration, with defaults in place of invalid values. Undefined if the file cannot be parsed. */
  readonly config: Config | undefined;
  readonly problems: readonly ConfigError[];
  /** The schema keys whose values are invalid. */
  readonly invalidKeys: readonly string[];
  /** The names in the file that are not settings. */
  readonly unknownKeys: readonly string[];
}

export interface ConfigSources {
  /** The path of the YAML file. */
  readonly file?: string | undefined;
  /** The contents to use instead of reading the file, for a file that has not been written yet. */
  readonly text?: string;
  /** The flags by schema key, as parsed by commander. Undefined means that the flag was not given. */
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** Called with a one-line warning for the log, for example when a value is ignored. */
  readonly note?: (line: string) => void;
}

/** The JSON Schema of a key, which is used to parse values and to generate error messages and help text. */
interface KeyInfo {
  readonly type?: string;
  readonly enum?: readonly string[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly default?: unknown;
  readonly description?: string;
  readonly secret?: boolean;
  readonly unit?: 'bytes' | TimeUnit;
}

/** The values in the YAML file with their locations, keyed by the name used in the file. */
type FileValues = ReadonlyMap<string, RawValue>;

interface RawValue {
  readonly value: unknown;
  /** The source of the value, for error messages. */
  readonly from: string;
  /** The file from which a secret was read. */
  readonly secretFile?: string;
}

/**
 * A registry of schemas whose numeric defaults may be too large for this machine. `upperBounds` receives the
 * explicitly set values, and returns an upper limit for each affected default.
 */
export const boundedDefaults = z.registry<{
  upperBounds(given: Readonly<Record<string, unknown>>): Readonly<Record<string, number>>;
}>();

/** Returns the configuration, or throws its first problem. */
export function loadConfig<Schema extends z.ZodObject>(
  schema: Schema,
  sources: ConfigSources,
): z.output<Schema> {
  const { config, problems } = inspectConfig(schema, sources);
  if (config === undefined || problems.length > 0) throw problems[0];
  return config;
}

/** Loads the configuration, and collects its problems instead of stopping at the first one. */
export function inspectConfig<Schema extends z.ZodObject>(
  schema: Schema,
  sources: ConfigSources,
): ConfigReport<z.output<Schema>> {
  const problems: ConfigError[] = [];
  const attempt = <Result>(step: () => Result): Result | undefined => {
    try {
      return step();
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      problems.push(error);
      return undefined;
    }
  };
  const known = sources.file === undefined ? [] : fileKeys(schema);
  const file = attempt(() => readConfigFile(sources, known));
  if (file === undefined) return { config: undefined, problems, invalidKeys: [], unknownKeys: [] };
  if (sources.file !== undefined && file.size === 0) sources.note?.(`${sources.file} contains no settings`);
  const unknownKeys = [...file.keys()].filter((name) => !known.includes(name));
  for (const name of unknownKeys)
    problems.push(new ConfigError(`${sources.file}: ${explainUnknownKey(name, known, schema)}`));
  const values: Record<string, unknown> = {};
  const invalidKeys: string[] = [];
  for (const key of settableKeys(schema)) {
    const setting = attempt(() => readSetting(schema, key, sources, file));
    if (setting === undefined) invalidKeys.push(key);
    Object.assign(values, setting);
  }
  return { config: attempt(() => applyDefaults(schema, values)), problems, invalidKeys, unknownKeys };
}

/** Returns the value of a key, and for a secret the path of its file. The result is empty if the key is not set. */
function readSetting(schema: z.ZodObject, key: string, sources: ConfigSources, file: FileValues): object {
  const info = keyInfo(schema, key);
  const given = info.secret ? findSecretValue(key, sources, file) : findPlainValue(key, sources, file, info);
  if (given === undefined) return {};
  return {
    [key]: parseAndValidate(schema, key, info, given),
    ...(given.secretFile && `${key}File` in schema.shape && { [`${key}File`]: given.secretFile }),
  };
}

function applyDefaults<Schema extends z.ZodObject>(
  schema: Schema,
  values: Record<string, unknown>,
): z.output<Schema> {
  for (const [key, bound] of Object.entries(boundedDefaults.get(schema)?.upperBounds(values) ?? {}))
    values[key] ??= Math.min(bound, keyInfo(schema, key).default as number);
  const parsed = schema.safeParse(values);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0]!;
  const key = issue.path[0] === undefined ? 'configuration' : toKebabCase(String(issue.path[0]));
  const isMissing = issue.code === 'invalid_type' && !(String(issue.path[0]) in values);
  throw new ConfigError(
    isMissing ? `${key} is required (${howToSet(String(issue.path[0]))})` : `${key}: ${issue.message}`,
  );
}

/** Adds `--config` and one option for each key of the schema to the command. */
export function addConfigOptions(command: Command, schema: z.ZodObject): Command {
  command.option('--config <file>', 'YAML file with the settings below');
  for (const key of settableKeys(schema)) {
    const info = keyInfo(schema, key);
    const name = info.secret ? `${toKebabCase(key)}-file` : toKebabCase(key);
    // A boolean flag may omit its value. `loadConfig` validates the text later, together with the other
    // sources.
    const placeholder = info.type === 'boolean' ? '[true|false]' : `<${helpPlaceholder(key, info)}>`;
    const option = new Option(`--${name} ${placeholder}`, describe(info));
    // Commander would take `--no-leader-timeout-ms` for the negation of `--leader-timeout-ms`.
    option.negate = false;
    command.addOption(info.type === 'array' ? option.argParser(collectListOption) : option);
  }
  return command;
}

/**
 * Parses a list option. The items may also be given by repeating the flag, as in `--pm a:9300 --pm b:9300`.
 */
export function collectListOption(text: string, before: readonly string[] = []): readonly string[] {
  return [...before, ...splitList(text)];
}

/** Splits a list on commas and whitespace. Addresses and names never contain whitespace. */
function splitList(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter((item) => item !== '');
}

/**
 * Returns the keys that can be set directly. A `<key>File` key is excluded, because it is set as part of its
 * secret.
 */
function settableKeys(schema: z.ZodObject): readonly string[] {
  const keys = Object.keys(schema.shape);
  return keys.filter((key) => !(key.endsWith('File') && keys.includes(key.slice(0, -'File'.length))));
}

export function toKebabCase(key: string): string {
  return key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function environmentName(key: string): string {
  return `TALUS_${toKebabCase(key).replaceAll('-', '_').toUpperCase()}`;
}

/** Returns the names that may appear in the YAML file. */
function fileKeys(schema: z.ZodObject): readonly string[] {
  return Object.keys(schema.shape).map((key) =>
    toKebabCase(keyInfo(schema, key).secret ? `${key}File` : key),
  );
}

function readConfigFile({ file: path, text }: ConfigSources, known: readonly string[]): FileValues {
  return path === undefined ? new Map() : parseYaml(path, normalizeWhitespace(text ?? readText(path)), known);
}

/**
 * Parses the YAML file. All scalars are read as strings, like flag values, because YAML would otherwise turn
 * a zone named 1.10 into the number 1.1.
 */
function parseYaml(path: string, text: string, known: readonly string[]): FileValues {
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { schema: 'failsafe', customTags: ['null'], lineCounter });
  const [error] = document.errors;
  const { contents } = document;
  if (error !== undefined || !isMap(contents)) rejectRedisConf(path, text, known);
  if (error !== undefined) throw new ConfigError(`${path}: invalid YAML: ${firstLine(error)}`);
  const values: unknown = document.toJS();
  if (values === null || values === '') return new Map();
  if (!isMap(contents)) throw new ConfigError(`${path}: expected "key: value" lines`);
  const lines = new Map(
    contents.items.map(({ key }) => [
      String(key),
      lineCounter.linePos(isScalar(key) ? (key.range?.[0] ?? 0) : 0).line,
    ]),
  );
  return new Map(
    Object.entries(values as object).map(([name, value]) => [
      name,
      { value, from: `${path}, line ${lines.get(name)}` },
    ]),
  );
}

function rejectRedisConf(path: string, text: string, known: readonly string[]): void {
  const explanations = explainRedisConf(text, known);
  if (explanations === undefined) return;
  const summary = `${path} is in the format of redis.conf, but Talus reads YAML ("key: value" lines)`;
  throw new ConfigError(`${summary}: run \`talus config check ${path}\` to see what replaces each line`, [
    `${summary}:`,
    ...explanations,
  ]);
}

function explainUnknownKey(name: string, known: readonly string[], schema: z.ZodObject): string {
  const secret = Object.keys(schema.shape).find((key) => toKebabCase(key) === name);
  if (secret)
    return `${name} is a secret and must not be set in the configuration file; ${howToSet(secret, true)}`;
  // Another spelling of a Talus setting, such as `logLevel`, may also match a Redis name.
  const letters = (text: string): string => text.toLowerCase().replace(/[-_]/g, '');
  const respelled = known.find((key) => letters(key) === letters(name));
  const advice = respelled === undefined ? adviseOnRedisSetting(name) : undefined;
  if (advice !== undefined) return `${name} is a Redis setting: ${advice}`;
  const suggestion = respelled ?? suggestSetting(name, known);
  return `unknown key ${name}${suggestion ? `, did you mean ${suggestion}?` : ''}`;
}

const SERVICE_LINK = /^(tcp|udp|sctp):\/\//;

function findPlainValue(
  key: string,
  sources: ConfigSources,
  file: FileValues,
  info: KeyInfo = {},
): RawValue | undefined {
  const flag = sources.flags?.[key];
  // Pass a list on as comma-separated text, which is how error messages display it.
  if (flag !== undefined)
    return { value: Array.isArray(flag) ? flag.join(',') : flag, from: `--${toKebabCase(key)}` };
  const name = environmentName(key);
  const variable = sources.env?.[name];
  if (variable !== undefined && info.type === 'integer' && SERVICE_LINK.test(variable))
    sources.note?.(
      `ignoring ${name}=${variable}, which Kubernetes sets automatically for a Service with the same name`,
    );
  else if (variable !== undefined) return { value: variable, from: name };
  return file.get(toKebabCase(key));
}

function findSecretValue(key: string, sources: ConfigSources, file: FileValues): RawValue | undefined {
  const variable = environmentName(key);
  const path = findPlainValue(`${key}File`, sources, file);
  const inEnvironment = sources.env?.[variable];
  const flagWins = path?.from.startsWith('--') ?? false;
  // An environment file may have Windows line endings.
  if (inEnvironment !== undefined && !flagWins)
    return { value: inEnvironment.replace(/\r$/, ''), from: variable };
  if (path === undefined) return undefined;
  const secretFile = parsePath(`${key}File`, path);
  const secret = withReadError(secretFile, () => readSecretFile(secretFile));
  // Tokens never contain whitespace, but passwords may.
  if (key.endsWith('Token')) return { value: secret.trim(), from: secretFile, secretFile };
  if (secret !== secret.trim())
    sources.note?.(
      `${secretFile} has leading or trailing whitespace, which is treated as part of the password`,
    );
  return { value: secret, from: secretFile, secretFile };
}

/** Expands `~` and `$HOME` in a path. Throws a `ConfigError` if the path contains any other variable. */
function parsePath(key: string, { value, from }: RawValue): string {
  try {
    return expandPath(String(value));
  } catch (error) {
    throw new ConfigError(
      `${toKebabCase(key)} (from ${from}): ${JSON.stringify(value)} is not valid, expected ${(error as Error).message}`,
    );
  }
}

function parseAndValidate(schema: z.ZodObject, key: string, info: KeyInfo, given: RawValue): unknown {
  const value = typeof given.value === 'string' ? coerceText(key, given, info) : given.value;
  const field = schema.shape[key] as z.ZodType;
  const parsed = field.safeParse(value);
  if (parsed.success && isValidText(given.value)) return value;
  const displayValue = info.secret ? 'the value' : JSON.stringify(given.value);
  // In a list, the problem is with a single item, and only the schema's own message can explain it.
  const rule = Array.isArray(value) ? undefined : describeExpected(info);
  const isMissing = given.value === null || given.value === '';
  const violated = parsed.success ? 'valid UTF-8 text' : (rule ?? parsed.error.issues[0]!.message);
  const expected = isMissing && rule === undefined ? 'a value' : violated;
  throw new ConfigError(
    `${toKebabCase(key)} (from ${given.from}): ${displayValue} is not valid, expected ${expected}`,
  );
}

/**
 * Converts text to the schema's type if possible. Otherwise returns the text unchanged, so that validation
 * rejects it.
 */
function coerceText(key: string, given: RawValue, info: KeyInfo): unknown {
  if (info.secret) return given.value;
  const text = String(given.value).trim();
  const isNumber = info.type === 'integer' || info.type === 'number';
  if (isNumber && /^[-+]?[\d.]/.test(text) && !Number.isNaN(Number(text))) return Number(text);
  if (info.unit === 'bytes') return parseSize(text) ?? text;
  if (info.unit !== undefined) return parseDuration(text, info.unit) ?? text;
  if (info.enum) return info.enum.find((name) => String(name).toLowerCase() === text.toLowerCase()) ?? text;
  if (info.type === 'boolean') return BOOLEANS[text.toLowerCase()] ?? text;
  if (info.type === 'array') return splitList(text);
  return /(Dir|File)$/.test(key) ? parsePath(key, { ...given, value: text }) : text;
}

const BOOLEANS: Readonly<Record<string, boolean>> = {
  ...{ true: true, yes: true, on: true },
  ...{ false: false, no: false, off: false },
};

const keyInfos = new WeakMap<z.ZodType, KeyInfo>();

export function isSecretKey(schema: z.ZodObject, key: string): boolean {
  return key in schema.shape && keyInfo(schema, key).secret === true;
}

function keyInfo(schema: z.ZodObject, key: string): KeyInfo {
  const field = schema.shape[key] as z.ZodType;
  if (!keyInfos.has(field))
    keyInfos.set(field, z.toJSONSchema(field, { io: 'input', unrepresentable: 'any' }) as KeyInfo);
  return keyInfos.get(field)!;
}

/**
 * Describes the values that a key accepts. Returns undefined if only the schema's own error message can
 * describe them.
 */
function describeExpected(info: KeyInfo): string | undefined {
  if (info.enum) return `one of ${info.enum.join(', ')}`;
  if (info.type === 'boolean') return 'true or false';
  if (info.type === 'array') return 'a list';
  if (info.type !== 'integer' && info.type !== 'number') return undefined;
  if (info.unit !== undefined && info.unit !== 'bytes') return describeDuration(info, info.unit);
  const sizeNoun = info.unit === 'bytes' ? 'a size in bytes or with a unit (such as 64mb)' : undefined;
  const noun = sizeNoun ?? (info.type === 'integer' ? 'an integer' : 'a number');
  const { minimum, maximum } = info;
  const isUnbounded = maximum === undefined || maximum === Number.MAX_SAFE_INTEGER;
  if (minimum !== undefined && !isUnbounded) return `${noun} from ${minimum} to ${maximum}`;
  return minimum === undefined ? noun : `${noun}, at least ${minimum}`;
}

function describeDuration(
  { minimum = 0, maximum = Number.MAX_SAFE_INTEGER }: KeyInfo,
  unit: TimeUnit,
): string {
  const range = maximum === Number.MAX_SAFE_INTEGER ? `at least ${minimum}` : `from ${minimum} to ${maximum}`;
  return `a whole number of ${unit} (${range}), or the same duration with a unit (such as ${unit === 'days' ? '2w' : '10s'})`;
}

function describe(info: KeyInfo): string {
  const fallback = [info.default ?? ''].flat().join(',');
  return `${info.description ?? ''}${fallback === '' ? '' : ` (default ${fallback})`}`;
}

function helpPlaceholder(key: string, info: KeyInfo): string {
  if (info.secret || key.endsWith('File')) return 'file';
  if (key.endsWith('Dir')) return 'directory';
  if (info.enum) return info.enum.join('|');
  if (info.unit !== undefined) return info.unit === 'bytes' ? 'size' : 'duration';
  if (info.type === 'integer' || info.type === 'number') return 'number';
  return info.type === 'array' ? 'a,b,...' : 'text';
}

function howToSet(key: string, isSecret = false): string {
  if (isSecret) return `use ${toKebabCase(key)}-file or ${environmentName(key)}`;
  return `set it with --${toKebabCase(key)}, with ${environmentName(key)}, or in the --config file`;
}

function readText(path: string): string {
  return withReadError(path, () => decodeText(readFileSync(path)));
}

function withReadError(path: string, read: () => string): string {
  try {
    return read();
  } catch (error) {
    throw new ConfigError(`cannot read ${path}: ${firstLine(error)}`);
  }
}

function firstLine(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).split('\n')[0]!;
}
