/**
 * The gRPC handlers of `talus.placement.v1.MoveService`, which `talus pm move` calls to migrate the cluster
 * metadata between a standalone placement manager (PM) and the nodes.
 *
 * `Leave` finalizes the source store, so that it never changes again, and returns its records. `Arrive`
 * writes those records into the destination store.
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

/**
 * Returns the PM settings that a migration compares between source and destination. Settings of the default
 * table are omitted, because most of them matter only when the table is created, and one is a secret.
 */
export function comparableSettings(config: Pick<PmConfig, ManagerKey>): Settings {
  // Only the names of the settings are needed, so the value of the argument is irrelevant.
  const keys = Object.keys(managerSettings({ replaceAfterSeconds: 0 })) as ManagerKey[];
  const comparedKeys = keys.filter((key) => !key.startsWith('defaultTable'));
  return Object.fromEntries(comparedKeys.map((key) => [toKebabCase(key), String(config[key] ?? '')]));
}

export interface MigrationServiceDeps {
  readonly migration: MetadataMigration;
  readonly calls: CallDispatcher;
  readonly settings: Settings;
  /**
   * Set only in a built-in PM. Returns the address of the standalone PM that manages the cluster, or
   * undefined if there is none.
   */
  readonly pmProcess?: (() => string | undefined) | undefined;
}

export function migrationHandlers({
  migration,
  calls,
  settings,
  pmProcess,
}: MigrationServiceDeps): UntypedServiceImplementation {
  const leave = calls.unary('Leave', WRITE, (request: LeaveRequest) => migration.leave(request));
  // A node rejects `Leave` instead of forwarding it to the standalone PM. The migration closes the node's
  // session with that PM, after which the node no longer knows its address, so an interrupted migration could
  // not be resumed through the node.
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
