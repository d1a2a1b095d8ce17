/** `maxmemory` and `maxmemory-policy`. Unlike other settings, they belong to the selected table and are permanent. */
import { EVICTION_POLICIES, parseEvictionPolicy, type TableLimitChange } from '../../cluster/table-limit.js';
import { parseSize } from '../../runtime/config-parsing.js';
import { CommandError } from '../core/command-spec.js';
import type { TableLimitView } from './session.js';

type Setting = readonly [name: string, value: string];

const [SIZE, POLICY] = ['maxmemory', 'maxmemory-policy'] as const;

export function tableLimitSettings({ sizeLimitBytes, evictionPolicy }: TableLimitView): readonly Setting[] {
  return [
    [SIZE, String(sizeLimitBytes)],
    [POLICY, evictionPolicy],
  ];
}

export function isTableLimitSetting([name]: Setting): boolean {
  return name.toLowerCase() === SIZE || name.toLowerCase() === POLICY;
}

/** Returns the change that the settings make, or undefined if they make none. Throws if a value is invalid. */
export function parseTableLimitChange(
  settings: readonly Setting[],
  current: TableLimitView,
): TableLimitChange | undefined {
  const size = findValue(settings, SIZE);
  const policy = findValue(settings, POLICY);
  const sizeLimitBytes = size === undefined ? undefined : parseLimit(size);
  const evictionPolicy = policy === undefined ? undefined : parsePolicy(policy);
  const isUnchanged =
    (sizeLimitBytes ?? current.sizeLimitBytes) === current.sizeLimitBytes &&
    (evictionPolicy ?? current.evictionPolicy) === current.evictionPolicy;
  return isUnchanged ? undefined : { sizeLimitBytes, evictionPolicy };
}

function findValue(settings: readonly Setting[], name: string): string | undefined {
  const [first, second] = settings.filter(([given]) => given.toLowerCase() === name);
  if (second !== undefined) throw invalidSetting(name, 'duplicate parameter');
  return first?.[1];
}

function parseLimit(text: string): number {
  const bytes = Math.ceil(parseSize(text) ?? Number.NaN);
  if (!Number.isSafeInteger(bytes)) throw invalidSetting(SIZE, 'argument must be a memory value');
  return bytes;
}

function parsePolicy(text: string): string {
  const policy = parseEvictionPolicy(text);
  if (policy !== undefined) return policy;
  throw invalidSetting(POLICY, `argument(s) must be one of the following: ${EVICTION_POLICIES.join(', ')}`);
}

function invalidSetting(name: string, reason: string): CommandError {
  return new CommandError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`);
}
