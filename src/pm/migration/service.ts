/**
 * The gRPC handlers of `talus pm move` (talus.placement.v1.MoveService), which moves the cluster's metadata between a PM process and the nodes.
 *
 * The place where the metadata is kept is its *home*. `Leave` retires the old home and returns its records; `Arrive` writes them into the new one.
 */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import { managerSettings } from '../../cluster/manager-settings.js';
import type { LeaveRequest, Records, Settings } from '../../rpc/admin/move-client.js';
import { toKebabCase } from '../../runtime/config.js';
import type { PmConfig } from '../config.js';
import { PmError } from '../errors.js';
import { type CallDispatcher, LOCAL, WRITE } from '../services/call-dispatcher.js';
import type { MetadataMigration } from './manager-side.js';

type ManagerKey = keyof ReturnType<typeof managerSettings>;

/** The manager's settings that a move compares. Those of the table `default` are left out: most matter only when it is made, and one is a secret. */
export function comparableSettings(config: Pick<PmConfig, ManagerKey>): Settings {
  // Only the names of the settings are needed, so the argument's value doesn't matter.
  const keys = Object.keys(managerSettings({ replaceAfterSeconds: 0 })) as ManagerKey[];
  const comparedKeys = keys.filter((key) => !key.startsWith('defaultTable'));
  return Object.fromEntries(comparedKeys.map((key) => [toKebabCase(key), String(config[key] ?? '')]));
}

export interface MigrationServiceDeps {
  readonly migration: MetadataMigration;
  readonly calls: CallDispatcher;
  readonly settings: Settings;
  /** Set in a node's manager. Returns the address of the PM process that manages the cluster; undefined if none does. */
  readonly pmProcess?: (() => string | undefined) | undefined;
}

export function migrationHandlers({
  migration,
  calls,
  settings,
  pmProcess,
}: MigrationServiceDeps): UntypedServiceImplementation {
  const leave = calls.unary('Leave', WRITE, (request: LeaveRequest) => migration.leave(request));
  // A node refuses `Leave` instead of forwarding it to the PM process. The move closes the node's stream to that process, after which the node no
  // longer knows its address: an interrupted move could not be repeated through the node.
  const rejectLeave = calls.unary<LeaveRequest, Records>('Leave', LOCAL, () => {
    const reason = `nothing was changed: a standalone PM manages this cluster; connect to it directly with --pm ${pmProcess?.()}`;
    throw new PmError('FAILED_PRECONDITION', reason);
  });
  const leaveOrReject: typeof leave = (call, callback) =>
    (pmProcess?.() === undefined ? leave : rejectLeave)(call, callback);
  return {
    Leave: leaveOrReject,
    Arrive: calls.unary('Arrive', WRITE, async (records: Records) => {
      await migration.arrive(records);
      return {};
    }),
    GetSettings: calls.unary('GetSettings', LOCAL, () => ({ settings })),
  };
}
