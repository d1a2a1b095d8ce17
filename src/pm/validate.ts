/**
 * Validates the arguments of requests to the placement manager (PM) before any decision is made. Each error
 * names the field, the value and what was expected.
 */

import { DATABASES_MAX } from '../cluster/databases.js';
import { REPLICAS_MAX } from '../cluster/manager-settings.js';
import { isManagerTable } from '../cluster/manager-table.js';
import type { NodeInfo } from '../cluster/topology.js';
import { HASH_SLOTS } from '../slot/model/hash-slot.js';
import { PmError } from './errors.js';

export interface NewTable {
  readonly name: string;
  /** If undefined, the default is used. */
  readonly slots?: number;
  readonly replicas?: number;
  readonly mode: 'quorum' | 'async';
  readonly by?: 'range';
  readonly password?: string;
}

const TABLE_NAME = /^[a-z0-9][a-z0-9_-]{0,63}$/;
const NODE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
const PASSWORD_BYTES_MAX = 512;

export function checkNewTable(desired: NewTable): void {
  if (!TABLE_NAME.test(desired.name) || /^\d+$/.test(desired.name)) {
    const expected =
      '1 to 64 characters from a-z, 0-9, _ and -; the name must start with a letter or digit and must not be entirely numeric';
    throw invalidArgument('name', desired.name, expected);
  }
  if (desired.slots !== undefined && !isWithin(desired.slots, 1, HASH_SLOTS)) {
    throw invalidArgument('slots', desired.slots, `an integer from 1 to ${HASH_SLOTS}`);
  }
  if (desired.by === 'range' && (desired.slots ?? 1) > 1) {
    const reason =
      'a range-partitioned table starts with one slot, because split keys can only be chosen once it has data';
    throw new PmError('INVALID_ARGUMENT', `slots: ${desired.slots} is not valid; ${reason}`);
  }
  if (desired.replicas !== undefined) checkReplicas(desired.replicas);
  if (desired.password !== undefined) checkPassword(desired.password);
}

/**
 * Throws if `name` is PM's metadata table. Operators may only inspect that table, move its replicas and set
 * its replica count.
 */
export function rejectIfManagerTable(name: string, explanation: string): void {
  if (isManagerTable({ name }))
    throw new PmError('FAILED_PRECONDITION', `table ${name} stores the cluster's metadata; ${explanation}`);
}

export function checkPassword(password: string): void {
  if (password === '') throw new PmError('INVALID_ARGUMENT', 'password: must not be empty');
  if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX)
    throw new PmError('INVALID_ARGUMENT', `password: must not be longer than ${PASSWORD_BYTES_MAX} bytes`);
}

export function checkDatabase(number: number): void {
  if (!isWithin(number, 0, DATABASES_MAX - 1))
    throw invalidArgument('number', number, `an integer from 0 to ${DATABASES_MAX - 1}`);
}

/** Returns the value of a field that limits the size of a response. */
export function requireCount(field: string, count: number): number {
  if (count < 0) throw invalidArgument(field, count, 'a positive number, or 0 for the default');
  return count;
}

export function checkReplicas(replicas: number): void {
  if (isWithin(replicas, 1, REPLICAS_MAX) && replicas % 2 === 1) return;
  throw invalidArgument(
    'replicas',
    replicas,
    '1, 3, 5 or 7 (an even number of replicas adds no fault tolerance)',
  );
}

export function checkNode(node: Omit<NodeInfo, 'nodeId'>, registrationKey: string): void {
  if (registrationKey.length < 16 || registrationKey.length > 128) {
    throw new PmError('INVALID_ARGUMENT', 'registration_key: expected 16 to 128 random characters');
  }
  if (!NODE_NAME.test(node.name)) {
    throw invalidArgument('address.name', node.name, '1 to 64 letters, digits, ".", "_" and "-"');
  }
  if (node.host === '' || node.host.length > 253)
    throw invalidArgument('address.host', node.host, 'a host name or an IP address');
  for (const field of ['peerPort', 'respPort', 'clusterPort', 'httpPort'] as const) {
    // A disabled listener has port 0. The peer port cannot be disabled.
    const min = field === 'peerPort' ? 1 : 0;
    if (!isWithin(node[field], min, 65535))
      throw invalidArgument(`address.${field}`, node[field], `a port from ${min} to 65535`);
  }
  if (node.zone.length > 64) throw invalidArgument('address.zone', node.zone, 'at most 64 characters');
  const { machine = '' } = node;
  if (machine.length > 64) throw invalidArgument('address.machine', machine, 'at most 64 characters');
}

function isWithin(value: number, min: number, max: number): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

function invalidArgument(field: string, value: string | number, expected: string): PmError {
  return new PmError(
    'INVALID_ARGUMENT',
    `${field}: ${JSON.stringify(value)} is not valid, expected ${expected}`,
  );
}
