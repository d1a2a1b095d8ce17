/** The messages of talus.placement.v1.MoveService, and its client. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import { type AdminClientOptions, PmClient } from './admin-client.js';

export interface MetadataRecord {
  readonly key: string;
  readonly value: string;
}

export interface Records {
  readonly records: readonly MetadataRecord[];
}

/** A PM process as the destination of a move (pm/migration/migration-state.ts). */
export interface PmHome {
  readonly moveId: string;
  readonly description: string;
  /** `host:port` of that PM; empty if it isn't known. */
  readonly address: string;
}

export interface LeaveRequest {
  /** Null: the metadata goes into the nodes. */
  readonly toPm: PmHome | null;
  readonly dryRun: boolean;
}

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
