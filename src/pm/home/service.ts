/**
 * talus.placement.v1.MoveService over the manager.
 */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import { managerSettings } from '../../cluster/manager-settings.js';
import { kebab } from '../../config.js';
import type { LeaveRequest, Records, Settings } from '../../rpc/move-client.js';
import { type Calls, OWN, WRITE } from '../calls.js';
import type { PmConfig } from '../config.js';
import { PmError } from '../errors.js';
import type { Home } from './home.js';

type ManagerKey = keyof ReturnType<typeof managerSettings>;

/** The settings of a manager that matter in a living cluster. Those of table default count when it is made, and one of them is a secret. */
export function settingsOf(config: Pick<PmConfig, ManagerKey>): Settings {
  const keys = Object.keys(managerSettings({ replaceAfterSeconds: 0 })) as ManagerKey[];
  const lasting = keys.filter((key) => !key.startsWith('defaultTable'));
  return Object.fromEntries(lasting.map((key) => [kebab(key), String(config[key] ?? '')]));
}

export interface HomeService {
  readonly home: Home;
  readonly calls: Calls;
  readonly settings: Settings;
  /** For a node's manager while a PM process manages: that one's address. */
  readonly pmProcess?: (() => string | undefined) | undefined;
}

export function homeHandlers({
  home,
  calls,
  settings,
  pmProcess,
}: HomeService): UntypedServiceImplementation {
  const leave = calls.unary('Leave', WRITE, (request: LeaveRequest) => home.leave(request));
  // A node knows the PM process by its session, which the move ends: a command that is repeated would not find the old home by it.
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
