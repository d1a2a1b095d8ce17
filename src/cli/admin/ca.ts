/**
 * Implements `talus ca`, which manages the certificate authority (CA) of a cluster created by `talus init`.
 * Its subcommands run on one of the cluster's machines, as the owner of the node's data directory.
 */
import { existsSync, readdirSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { status } from '@grpc/grpc-js';
import type { Command } from 'commander';
import { issueAdminCertificate, splitCertificates } from '../../join/certificate-authority.js';
import { readSigningCa } from '../../join/credential-files.js';
import { type RotateResponse, trustService } from '../../join/rotation/trust-wire.js';
import { GrpcClient, grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { createAdminToken } from '../../rpc/security/admin-token.js';
import { MEMBER_NAME } from '../../rpc/security/credentials.js';
import { expandPath } from '../../runtime/config-parsing.js';
import { integerOption } from '../common/admin-client.js';
import { credentialPaths } from '../common/admin-credential.js';
import { fetchClusterTime, loadLocalSecurity } from '../common/local-node.js';
import { shellQuote } from '../common/shell-quote.js';
import { writePrivateFile } from '../config/config-file.js';
import { findLocalMembership, type LocalMembership } from '../config/node-directory.js';

const HOUR_MS = 3_600_000;
const DEFAULT_HOURS = 12;
const HOURS_MAX = 90 * 24;

export function registerCa(program: Command): void {
  const ca = program.command('ca').description("manage the cluster's certificate authority (CA)");
  ca.command('rotate')
    .description(
      'replace the CA and the cluster token without downtime, which revokes the credentials of removed machines, all join tokens and all admin credentials',
    )
    .action(rotate);
  ca.command('issue-admin <directory>')
    .description('write a short-lived admin credential for a workstation, and print the commands that use it')
    .option(
      '--hours <number>',
      `number of hours until the credential expires, at most ${HOURS_MAX} (default: ${DEFAULT_HOURS})`,
    )
    .action(issueAdmin);
}

async function requireLocalNode(): Promise<LocalMembership> {
  const local = await findLocalMembership();
  if (local !== undefined) return local;
  throw new Error(
    'no node owned by the current user was found on this machine; run this command on a node created by `talus init` or `talus join`, as the owner of its data directory (set TALUS_DATA_DIR if you changed its location). Talus does not manage certificates that the operator supplied',
  );
}

async function rotate(): Promise<void> {
  const local = await requireLocalNode();
  const address = local.pm[0]!;
  const client = new GrpcClient(trustService(), address, loadLocalSecurity(local));
  try {
    for await (const { text } of client.stream<RotateResponse>('Rotate', {}))
      process.stdout.write(`${text}\n`);
  } catch (error) {
    throw new Error(describeRotationError(error, address));
  } finally {
    client.close();
  }
  process.stdout.write(
    `The CA and the cluster token have been replaced. Create new join tokens and admin credentials as needed.\nIf Redis clients verify the cluster's certificates, they keep working; give them the new ${local.tlsCaFile}.\n`,
  );
}

function describeRotationError(error: unknown, address: string): string {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  if (code === status.FAILED_PRECONDITION) return grpcErrorMessage(error);
  if (code === status.UNIMPLEMENTED)
    return `cannot rotate the CA: the placement manager at ${address} is a standalone process, or does not accept this node's certificate`;
  return `the call to the local node at ${address} failed (${grpcErrorMessage(error)}); run the command again on a node that is up, which also resumes an interrupted rotation`;
}

async function issueAdmin(directory: string, options: { readonly hours?: string }): Promise<void> {
  const hours = options.hours === undefined ? DEFAULT_HOURS : integerOption('hours', 1)(options.hours);
  if (hours > HOURS_MAX)
    throw new Error(`hours: an admin credential is valid for at most ${HOURS_MAX} hours`);
  const target = resolve(expandPath(directory));
  const paths = credentialPaths(target);
  const ownNames = Object.values(paths).map((path) => basename(path));
  if (existsSync(target) && readdirSync(target).some((name) => !ownNames.includes(name)))
    throw new Error(`${target} contains other files; choose a new directory for the credential`);
  const local = await requireLocalNode();
  const { tls, tokens } = loadLocalSecurity(local);
  if (tls === undefined || !existsSync(local.files.caKey) || local.tlsCaFile !== local.files.ca)
    throw new Error(
      'this node uses certificates that the operator supplied; issue a certificate from that CA',
    );
  if (tokens.length !== 1 || splitCertificates(tls.ca.toString()).length !== 1)
    throw new Error('the CA or the cluster token is being rotated; try again when the rotation has finished');
  const ca = await readSigningCa({ tlsCaFile: local.files.ca, tlsCaKeyFile: local.files.caKey });
  const nowMs = await fetchClusterTime(local);
  const untilMs = nowMs + hours * HOUR_MS;
  const { certificate, key } = await issueAdminCertificate(ca, nowMs, untilMs);
  const contents = {
    [paths.ca]: ca.certificate,
    [paths.certificate]: key + certificate,
    [paths.token]: `${createAdminToken(tokens[0]!, untilMs)}\n`,
    [paths.pm]: `${local.pm.join('\n')}\n`,
  };
  for (const [path, text] of Object.entries(contents)) await writePrivateFile({ path, text });
  process.stdout.write(formatInstructions(directory, local.pm[0]!, untilMs));
}

function formatInstructions(directory: string, address: string, untilMs: number): string {
  const { ca, certificate, token } = credentialPaths(directory);
  const [caPath, certificatePath, tokenPath] = [ca, certificate, token].map(shellQuote);
  return `Wrote an admin credential to ${directory}. It grants full control until ${new Date(untilMs).toISOString()}.
Copy the directory to your workstation, and run:

  npx talus status --credential ${shellQuote(directory)}

  TOKEN=$(cat ${tokenPath}) grpcurl -cacert ${caPath} -cert ${certificatePath} -key ${certificatePath} -authority ${MEMBER_NAME} -expand-headers -H 'authorization: Bearer \${TOKEN}' ${shellQuote(address)} talus.admin.v1.AdminService/ListNodes
`;
}
