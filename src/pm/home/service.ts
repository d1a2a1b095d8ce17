/**
 * talus.placement.v1.MoveService over the manager.
 */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import { managerSettings } from '../../cluster/manager-settings.js';
import { kebab } from '../../config.js';
import type { LeaveRequest, Records, Settings } from '../../rpc/move-client.js';
import type { PmConfig } from '../config.js';
import { PmError } from '../errors.js';
import { type Calls, OWN, WRITE } from '../services/calls.js';
import type { Home } from './home.js';

type ManagerKey = keyof ReturnType<typeof managerSettings>;

/** The manager's settings that a move compares. Those of table default are left out: most matter only when it is made, and one is a secret. */
export function settingsOf(config: Pick<PmConfig, ManagerKey>): Settings {
  const keys = Object.keys(managerSettings({ replaceAfterSeconds: 0 })) as ManagerKey[];
  const lasting = keys.filter((key) => !key.startsWith('defaultTable'));
  return Object.fromEntries(lasting.map((key) => [kebab(key), String(config[key] ?? '')]));
}

export interface HomeService {
  readonly home: Home;
  readonly calls: Calls;
  readonly settings: Settings;
  /** Set in a node's manager. Returns the address of the PM process that manages the cluster; undefined if none does. */
  readonly pmProcess?: (() => string | undefined) | undefined;
}

export function homeHandlers({
  home,
  calls,
  settings,
  pmProcess,
}: HomeService): UntypedServiceImplementation {
  const leave = calls.unary('Leave', WRITE, (request: LeaveRequest) => home.leave(request));
  // Not forwarded: a node knows the PM process only by its session, which the move ends, so a repeated command would not find the old home.
  const refuse = calls.unary<LeaveRequest, Records>('Leave', OWN, () => {
    const why = `nothing was changed: a PM process manages this cluster, and must be named itself: --pm ${pmProcess?.()}`;
    throw new PmError('FAILED_PRECONDITION', why);
  });
  const leaveOrRefuse: typeof leave = (call, callback) =>
    (pmProcess?.() === undefined ? leave : refuse)(call, callback);
  return {
    Leave: leaveOrRefuse,
    Arrive: calls.unary('Arrive', WRITE, async (records: Records) => {
      await home.arrive(records);
      return {};
    }),
    GetSettings: calls.unary('GetSettings', OWN, () => ({ settings })),
  };
}
