/**
 * No field of an admin request is accepted and then ignored. The test reads the fields from the service definition, and
 * sets each one to a value that cannot be honored. A field that the handler ignores does not cause an error.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { adminService } from '../../src/rpc/admin/admin-wire.js';
import { GrpcClient } from '../../src/rpc/grpc/grpc-client.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { eventually } from '../../testkit/wait.js';
import { startTestNodes, startTestPm } from './grpc-harness.js';

interface Described {
  readonly requestType: {
    readonly type: { readonly field: readonly { readonly name: string; readonly type: string }[] };
  };
}

const OK = 'ok';
const [table, name] = ['default', 'default'];
/** Requests with valid fields, one for each mode of a call. The default is the empty request. */
const REQUESTS: Readonly<Record<string, readonly object[]>> = {
  CreateTable: [{ name: 'hashed' }, { name: 'sorted', byRange: true }],
  UpdateTable: [{ name, replicas: 3 }],
  SetTablePassword: [
    { name, password: 'secret' },
    { name, dropOld: true },
  ],
  SetTableLimit: [{ name }],
  GetBoardView: [{ name: 'overview' }],
  ListSlots: [{ table }],
  ReplaceNode: [{ node: 'a' }],
  MoveSlot: [{ table, fromNode: 'a', toNode: 'b' }],
  SplitSlot: [
    { table, slot: 0 },
    { table, slot: 2, at: 2100 },
    { table: 'sorted', atKey: Buffer.from('m') },
  ],
  MergeSlot: [{ table, slot: 8 }],
  SetTableSlots: [{ table: 'hashed', slots: 1 }],
  RecoverSlot: [{ table }],
  TransferLeader: [
    { table: 'hashed', toNode: 'a' },
    { table: 'hashed', toNodeId: 1 },
  ],
};
const INVALID_VALUES: Readonly<Record<string, unknown>> = {
  TYPE_STRING: '?'.repeat(600),
  TYPE_BYTES: Buffer.alloc(2000, '?'),
  TYPE_INT32: -7,
  TYPE_INT64: -7,
  TYPE_ENUM: 99,
};
/** Fields that have no invalid value. The tests of their features cover them. */
const ALWAYS_VALID = [
  'CreateTable.byRange',
  'SetTablePassword.dropOld',
  'ShareDefaultPassword.enabled',
  'Rebalance.dryRun',
  'RecoverSlot.dryRun',
  'Verify.relayed',
  'Compact.relayed',
  'GetBoardView.query',
];

const service = adminService();

/** Starts a PM. Returns a function that calls it, and resolves with `OK` or the error message. */
async function start(context: TestContext): Promise<(method: string, request: object) => Promise<string>> {
  const { address, admin } = await startTestPm(context, { balanceLeaders: false });
  startTestNodes(context, ['a', 'b', 'c'], { pms: [address] });
  await eventually('leaders', async () =>
    (await admin.listSlots(table).catch(() => undefined))?.every(({ leaderNodeId }) => leaderNodeId !== 0),
  );
  const client = new GrpcClient(service, address, loadSecurity({}));
  context.after(() => client.close());
  return (method, request) => {
    const response: Promise<unknown> = service[method]!.responseStream
      ? client.stream(method, request)[Symbol.asyncIterator]().next()
      : client.unary(method, request, Date.now() + 60_000);
    return response.then(
      () => OK,
      (error: Error) => error.message,
    );
  };
}

test('every field of every request rejects a value that it cannot honor', async (context) => {
  const call = await start(context);
  const ignored: string[] = [];
  for (const [method, definition] of Object.entries(service)) {
    const fields = (definition as unknown as Described).requestType.type.field.filter(
      (field) => !ALWAYS_VALID.includes(`${method}.${field.name}`),
    );
    for (const request of REQUESTS[method] ?? [{}]) {
      const outcomes: string[] = [];
      for (const field of fields)
        outcomes.push(await call(method, { ...request, [field.name]: INVALID_VALUES[field.type] }));
      // A valid streaming call would make PM connect to the nodes, which do not listen.
      const baseline = definition.responseStream ? OK : await call(method, request);
      for (const [at, outcome] of outcomes.entries())
        if (outcome === OK || outcome === baseline || /INTERNAL/.test(outcome))
          ignored.push(`${method}.${fields[at]!.name}: ${outcome}`);
    }
  }
  assert.deepEqual(ignored, []);
});

test('a split point is not ignored in another kind of table, or while another split is running', async (context) => {
  const call = await start(context);
  await call('CreateTable', { name: 'sorted', byRange: true });
  assert.equal(await call('SplitSlot', { table, at: 100 }), OK);
  assert.equal(await call('SplitSlot', { table, at: 100 }), OK);
  assert.match(await call('SplitSlot', { table, at: 200 }), /already being split at 100/);
  assert.match(await call('SplitSlot', { table: 'sorted', at: 100 }), /must be a key/);
});
