/**
 * talus.placement.v1.MoveService over the manager.
 */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import { managerSettings } from '../../cluster/manager-settings.js';
import { kebab } from '../../config.js';
import type { LeaveRequest, Records, Settings } from '../../rpc/move-client.js';
import { type Calls, OWN, WRITE } from '../calls.js';
import type { PmConfig } from '../config.js';
import type { Home } from './home.js';

type ManagerKey = keyof ReturnType<typeof managerSettings>;

/** The settings of a manager that matter in a living cluster. Those of table default count when it is made, and one of them is a secret. */
export function settingsOf(config: Pick<PmConfig, ManagerKey>): Settings {
  const keys = Object.keys(managerSettings({ replaceAfterSeconds: 0 })) as ManagerKey[];
  const lasting = keys.filter((key) => !key.startsWith('defaultTable'));
  return Object.fromEntries(lasting.map((key) => [kebab(key), String(config[key] ?? '')]));
}

export function homeHandlers(home: Home, calls: Calls, settings: Settings): UntypedServiceImplementation {
  return {
    Leave: calls.unary('Leave', WRITE, (request: LeaveRequest) => home.leave(request)),
    Arrive: calls.unary('Arrive', WRITE, async (records: Records) => {
      await home.arrive(records);
      return {};
    }),
    GetSettings: calls.unary('GetSettings', OWN, () => ({ settings })),
  };
}
