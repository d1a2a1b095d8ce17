/** The restricted user that some clients log in as, and a model of its permissions. */
import type { Line } from './operations.js';

export const USER = 'restricted';
const DENIED_COMMANDS = ['del', 'hdel', 'rpush', 'zadd', 'get', 'sort', 'sort_ro', 'json.get', 'xadd'];

export const CREATE_USER: Line = [
  ...['acl', 'setuser', USER, 'reset', 'on', 'nopass', 'alldbs', '~*[^2]', '+@all'],
  ...DENIED_COMMANDS.map((name) => `-${name}`),
];

export function isAllowed(name: string, keys: readonly string[]): boolean {
  return !DENIED_COMMANDS.includes(name) && keys.every((key) => key !== '' && !key.endsWith('2'));
}
