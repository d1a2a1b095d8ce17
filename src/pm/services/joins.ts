/**
 * Implements `talus.join.v1.JoinService`, which admits new nodes to the cluster and gives them its
 * credentials. `Join` is available to callers without a client certificate
 * (`rpc/grpc/grpc-listener.ts`).
 */
import {
  type handleUnaryCall,
  type Server,
  type ServiceDefinition,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import {
  caHistoryFile,
  credentialFilesMutex,
  readOptionalText,
  readSigningCa,
} from '../../join/credential-files.js';
import { validateJoinSecret } from '../../join/join-token.js';
import { type JoinRequest, type JoinResponse, joinService } from '../../join/join-wire.js';
import { adminService } from '../../rpc/admin/admin-wire.js';
import { moveService } from '../../rpc/admin/move-client.js';
import { placementService } from '../../rpc/placement/placement-wire.js';
import { readSecretFile } from '../../runtime/config-parsing.js';
import { PmError } from '../errors.js';
import { CallDispatcher, type CallDispatcherOptions, READ } from './call-dispatcher.js';
import { type JoinMembers, JoinNames } from './join-names.js';

/** The settings that locate the cluster's secrets. */
export interface JoinFiles {
  readonly tlsCaFile?: string | undefined;
  readonly tlsCaKeyFile?: string | undefined;
  readonly clusterTokenFile?: string | undefined;
  readonly clusterToken?: string | undefined;
}

/** The settings of this node that a joining node inherits. */
export interface InheritedSettings {
  readonly respTlsAuto?: boolean | undefined;
  readonly respTlsNames?: readonly string[] | undefined;
}

export interface JoinOptions extends Omit<CallDispatcherOptions, 'service' | 'tokenRequired'> {
  readonly files: JoinFiles & InheritedSettings;
  /** Returns true while a CA rotation is in progress on this node. */
  readonly isRotating?: (() => Promise<boolean>) | undefined;
  readonly members: () => JoinMembers;
  /**
   * Returns the `host:port` of the nodes that run the built-in placement manager (PM). Empty if the cluster
   * uses a standalone PM.
   */
  readonly managers: () => readonly string[];
}

const CERTIFICATE_REQUIRED_MESSAGE =
  'this cluster requires a TLS client certificate. Pass --tls-cert-file, --tls-key-file and --tls-ca-file, or run the command on a node as the owner of its data directory (set TALUS_DATA_DIR if the node uses a custom --data-dir). For grpcurl or another machine, create a credential with `talus ca issue-admin`; an expired or revoked credential also causes this error';

/** The reflection services, which are the first that tools such as grpcurl call. */
const REFLECTION_SERVICES = ['v1', 'v1alpha'].map((version): ServiceDefinition => {
  const same = (bytes: Buffer): Buffer => bytes;
  const codecs = {
    requestSerialize: same,
    requestDeserialize: same,
    responseSerialize: same,
    responseDeserialize: same,
  };
  const path = `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`;
  return { ServerReflectionInfo: { path, requestStream: true, responseStream: true, ...codecs } };
});

export class JoinHandler {
  readonly calls: CallDispatcher;
  private readonly names = new JoinNames();

  constructor(private readonly options: JoinOptions) {
    // A joining node authenticates with a join token instead of the cluster token.
    this.calls = new CallDispatcher({ ...options, service: joinService(), tokenRequired: false });
  }

  /**
   * Serves `Join` on both servers. `mainServer` receives the calls that other PMs forward. `joinServer`
   * accepts callers without a certificate, and rejects calls to all other services with an explanation.
   */
  serveOn(mainServer: Server, joinServer: Server): void {
    const handlers = {
      Join: this.calls.unary('Join', READ, (request: JoinRequest) => this.handleJoin(request)),
      GetTime: this.calls.unary('GetTime', READ, () => ({ nowMs: this.options.env.wallMs() })),
    };
    for (const server of [mainServer, joinServer]) server.addService(joinService(), handlers);
    for (const service of [adminService(), placementService(), moveService(), ...REFLECTION_SERVICES])
      joinServer.addService(service, rejectAllCalls(service));
  }

  private async handleJoin(request: JoinRequest): Promise<JoinResponse> {
    const { files, env, managers, members } = this.options;
    const caFiles = { tlsCaFile: files.tlsCaFile!, tlsCaKeyFile: files.tlsCaKeyFile! };
    const [ca, authorityHistory] = await credentialFilesMutex.run(() =>
      Promise.all([readSigningCa(caFiles), readOptionalText(caHistoryFile(caFiles.tlsCaFile))]),
    );
    const clusterToken = readClusterToken(files);
    // This check follows the reads, so a token from the old CA can never obtain the new secrets.
    if (await this.options.isRotating?.())
      throw new PmError(
        'FAILED_PRECONDITION',
        "the cluster's CA is being rotated; when `talus ca rotate` has finished, create a new join token with `talus join-token`",
      );
    const rejection = validateJoinSecret(request.secret, ca.key, env.wallMs());
    if (rejection !== undefined) throw new PmError('UNAUTHENTICATED', rejection);
    const { secret: _secret, ...joining } = request;
    const name = this.names.assign(joining, members());
    env.log.info('accepted a join request from a new node', { name });
    return {
      ...{ name, clusterToken, authorityCertificate: ca.certificate, authorityKey: ca.key, authorityHistory },
      clientTls: files.respTlsAuto ?? false,
      clientTlsNames: files.respTlsNames ?? [],
      managers: managers(),
      nodesCarryManager: managers().length > 0,
    };
  }
}

/** Returns the current cluster token. The token file may have changed since startup. */
function readClusterToken({ clusterTokenFile, clusterToken }: JoinFiles): string {
  return clusterTokenFile === undefined ? (clusterToken ?? '') : readSecretFile(clusterTokenFile);
}

function rejectAllCalls(service: ServiceDefinition): UntypedServiceImplementation {
  const rejection = { code: status.UNAUTHENTICATED, details: CERTIFICATE_REQUIRED_MESSAGE };
  const unary: handleUnaryCall<unknown, unknown> = (_call, callback) => callback(rejection);
  const stream = (call: { emit(event: 'error', error: object): void }): void =>
    void call.emit('error', rejection);
  return Object.fromEntries(
    Object.entries(service).map(([name, { responseStream }]) => [name, responseStream ? stream : unary]),
  );
}
