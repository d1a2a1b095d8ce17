/**
 * The messages and the client of talus.placement.v1.MoveService. `talus pm move` uses it to migrate the
 * metadata of the placement manager (PM) between the store of a standalone PM and the Raft group of the PM
 * that is built into the nodes. `PmHome` describes a standalone store that is the target of a migration.
 */

import type { ServiceDefinition } from '@grpc/grpc-js';
import type { LeaveRequest, LeaveResponse as Records } from '../generated/placement.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import { type AdminClientOptions, PmClient } from './admin-client.js';

export type { MetadataRecord, PmHome } from '../generated/placement.js';
export type { LeaveRequest, Records };

export type Settings = Readonly<Record<string, string>>;

export function moveService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/placement/v1/move.proto'), 'talus.placement.v1.MoveService');
}

export class MoveClient extends PmClient {
  constructor(options: AdminClientOptions) {
    super(moveService(), options);
  }

  leave(request: LeaveRequest): Promise<Records> {
    return this.call('Leave', request);
  }

  async arrive(records: Records): Promise<void> {
    await this.call('Arrive', records);
  }

  async getSettings(): Promise<Settings> {
    return (await this.call<{ settings: Settings }>('GetSettings', {})).settings;
  }
}
