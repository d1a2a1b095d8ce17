/**
 * The messages and the client of talus.placement.v1.MoveService. `talus pm move` uses it to migrate the
 * metadata of the placement manager (PM) from one store to another.
 */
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

/**
 * A standalone PM as the destination of a metadata migration (`pm/migration/migration-state.ts`). The name
 * matches the proto message.
 */
export interface PmHome {
  readonly moveId: string;
  readonly description: string;
  /** The `host:port` of that PM, or empty if it is unknown. */
  readonly address: string;
}

export interface LeaveRequest {
  /** The destination, or null to migrate the metadata to the nodes' built-in PM. */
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
