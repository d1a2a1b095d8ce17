/**
 * Lets new machines in: talus.join.v1.JoinService. It is the only service open to callers without a certificate (rpc/grpc/grpc-listener.ts).
 */
import { readFile } from 'node:fs/promises';
import {
  type handleUnaryCall,
  type Server,
  type ServiceDefinition,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { refusalOf } from '../../join/join-token.js';
import { type JoinRequest, type JoinResponse, joinService } from '../../join/join-wire.js';
import { adminService } from '../../rpc/admin/admin-wire.js';
import { moveService } from '../../rpc/admin/move-client.js';
import { placementService } from '../../rpc/placement/placement-wire.js';
import { decodeText, readSecretFile } from '../../runtime/config-parsing.js';
import { PmError } from '../errors.js';
import { Calls, type CallsOptions, READ } from './call-dispatcher.js';
import { type JoinMembers, JoinNames } from './join-names.js';

/** The settings that name the cluster's secrets. */
export interface JoinFiles {
  readonly tlsCaFile?: string | undefined;
  readonly tlsCaKeyFile?: string | undefined;
  readonly clusterTokenFile?: string | undefined;
  readonly clusterToken?: string | undefined;
}

export interface JoinOptions extends Omit<CallsOptions, 'service' | 'tokenRequired'> {
  readonly files: JoinFiles;
  readonly members: () => JoinMembers;
  /** `host:port` of the nodes that carry the manager. Empty where the manager is a separate process. */
  readonly managers: () => readonly string[];
}

const WANTS_CERTIFICATE =
  "this cluster's processes show certificates: run the command on one of its machines, as the user whose data it is and with TALUS_DATA_DIR set if the node has its own --data-dir, or name --tls-cert-file, --tls-key-file and --tls-ca-file";

export class Joins {
  readonly calls: Calls;
  private readonly names = new JoinNames();

  constructor(private readonly options: JoinOptions) {
    // New machines show a ticket instead of the token.
    this.calls = new Calls({ ...options, service: joinService(), tokenRequired: false });
  }

  /** Serves Join on both servers: `members` gets the calls that other managers forward. On `uncertified` the other services refuse and say why. */
  serveOn(members: Server, uncertified: Server): void {
    const handlers = {
      Join: this.calls.unary('Join', READ, (request: JoinRequest) => this.welcome(request)),
    };
    for (const server of [members, uncertified]) server.addService(joinService(), handlers);
    for (const service of [adminService(), placementService(), moveService()])
      uncertified.addService(service, refuseAll(service));
  }

  private async welcome(request: JoinRequest): Promise<JoinResponse> {
    const { files, env, managers, members } = this.options;
    const [authorityCertificate, authorityKey] = await Promise.all(
      [files.tlsCaFile!, files.tlsCaKeyFile!].map(async (file) => decodeText(await readFile(file))),
    );
    const refusal = refusalOf(request.secret, authorityKey!, env.wallMs());
    if (refusal !== undefined) throw new PmError('UNAUTHENTICATED', refusal);
    const { secret: _secret, ...applicant } = request;
    const name = this.names.assign(applicant, members());
    env.log.info('a new machine joins', { name });
    return {
      ...{ name, authorityCertificate: authorityCertificate!, authorityKey: authorityKey! },
      clusterToken: tokenIn(files),
      managers: managers(),
      nodesCarryManager: managers().length > 0,
    };
  }
}

/** The present token: the file may have changed since the start. */
function tokenIn({ clusterTokenFile, clusterToken }: JoinFiles): string {
  return clusterTokenFile === undefined ? (clusterToken ?? '') : readSecretFile(clusterTokenFile);
}

function refuseAll(service: ServiceDefinition): UntypedServiceImplementation {
  const refusal = { code: status.UNAUTHENTICATED, details: WANTS_CERTIFICATE };
  const unary: handleUnaryCall<unknown, unknown> = (_call, callback) => callback(refusal);
  const stream = (call: { emit(event: 'error', why: object): void }): void =>
    void call.emit('error', refusal);
  return Object.fromEntries(
    Object.entries(service).map(([name, { responseStream }]) => [name, responseStream ? stream : unary]),
  );
}
