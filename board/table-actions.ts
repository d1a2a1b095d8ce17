/**
 * Dashboard actions on tables. Passwords are sent with the request, and are never stored in plain text.
 */
import type { TableRow } from '../src/pm/dashboard/wire.js';
import { post } from './client.js';
import type { Action, Field, Values } from './dialog.js';

const REPLICAS: Field['options'] = ['1', '3', '5', '7'].map((number) => [number, number]);

export function createTable(): Action {
  return {
    title: 'Create table',
    text: 'A table is an independent keyspace. Clients access it by sending AUTH with the table name, or SELECT if it has no password.',
    fields: [
      { name: 'name', label: 'Name' },
      { name: 'slots', label: 'Slots (minimum)', kind: 'number', value: '1' },
      { name: 'replicas', label: 'Replicas', options: [['0', 'Automatic'], ...REPLICAS!] },
      {
        name: 'mode',
        label: 'Acknowledge writes',
        options: [
          ['QUORUM', 'After a majority has synced them (quorum)'],
          ['ASYNC', 'Early; a failover may lose writes (async)'],
        ],
      },
      ...passwordFields(true),
    ],
    submitLabel: 'Create',
    command: ({ name, slots, replicas, mode, password }) =>
      `talus table create ${name} --slots ${slots} --mode ${mode!.toLowerCase()}` +
      (Number(replicas) > 0 ? ` --replicas ${replicas}` : '') +
      (password ? ' --password-prompt' : ''),
    run: async (values) => {
      const { name, slots, replicas, mode } = values;
      const password = confirmedPassword(values);
      await post('do/CreateTable', {
        name,
        slots: Number(slots),
        replicas: Number(replicas),
        mode: `TABLE_MODE_${mode}`,
        password,
      });
      return `Created table ${name}`;
    },
  };
}

export function setReplicas({ name, replicasWanted }: TableRow): Action {
  return {
    title: `Replicas of table ${name}`,
    text: 'Changes the number of replicas of each slot, without downtime. If there are too few hosts, the missing replicas are added when more hosts join.',
    fields: [{ name: 'replicas', label: 'Replicas', value: `${replicasWanted}`, options: REPLICAS! }],
    submitLabel: 'Apply',
    command: (values) => `talus table replicas ${name} ${values.replicas}`,
    run: async (values) => {
      await post('do/UpdateTable', { name, replicas: Number(values.replicas) });
      return `Changing the replica count of table ${name} to ${values.replicas}`;
    },
  };
}

export function setPassword({ name }: TableRow): Action {
  return {
    title: `Password of table ${name}`,
    text: 'The previous password remains valid until you drop it. Existing connections stay open.',
    fields: passwordFields(false),
    submitLabel: 'Set password',
    command: () => `talus table password ${name} --password-prompt`,
    run: async (values) => {
      await post('do/SetTablePassword', { name, password: confirmedPassword(values) });
      return `Set the password of table ${name}`;
    },
  };
}

export function dropOldPassword({ name }: TableRow): Action {
  return {
    title: `Old password of table ${name}`,
    text: 'Only the newest password remains valid. Clients that authenticate with the old password will be rejected.',
    submitLabel: 'Drop old password',
    command: () => `talus table password ${name} --drop-old`,
    run: async () => {
      await post('do/SetTablePassword', { name, dropOld: true });
      return `Dropped the old password of table ${name}`;
    },
  };
}

export function dropTable({ name }: TableRow): Action {
  return {
    title: `Drop table ${name}`,
    text: 'Permanently deletes the table and all its data from every node.',
    submitLabel: `Drop ${name}`,
    confirmText: name,
    command: () => `talus table drop ${name} --yes`,
    run: async () => {
      await post('do/DropTable', { name });
      return `Dropped table ${name}`;
    },
  };
}

function passwordFields(isOptional: boolean): readonly Field[] {
  return [
    {
      name: 'password',
      label: isOptional ? 'Password (optional)' : 'New password',
      kind: 'password',
      isOptional,
    },
    { name: 'repeated', label: 'Confirm password', kind: 'password', isOptional },
  ];
}

function confirmedPassword({ password = '', repeated }: Values): string {
  if (password !== repeated) throw new Error('the passwords do not match');
  return password;
}
