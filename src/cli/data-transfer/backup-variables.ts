/** Chooses the environment of a scheduled backup, so that it reaches the same cluster and store as the operator. */
import { isAbsolute, resolve } from 'node:path';
import { environmentName } from '../../runtime/config.js';
import { expandPath } from '../../runtime/config-parsing.js';

const CLIENT_OPTIONS = [
  'pm',
  'credential',
  'clusterToken',
  'clusterTokenFile',
  'tlsCertFile',
  'tlsKeyFile',
  'tlsCaFile',
];
/** A profile's `credential_process` may need PATH. */
const S3_VARIABLE = /^(AWS_\w+|NODE_EXTRA_CA_CERTS|PATH)$/;
const FILE_VARIABLE = /_FILE$|_CERTS$/;

/** Throws if a credential is one that expires. Files are passed by name, so that they can be replaced. */
export function backupVariables(
  location: string,
  options: Readonly<Record<string, unknown>>,
  environment: NodeJS.ProcessEnv,
): Record<string, string> {
  const variables: Record<string, string> = {};
  const set = (name: string, value: unknown): void => {
    if (value)
      variables[name] = FILE_VARIABLE.test(name) ? resolve(expandPath(String(value))) : String(value);
  };
  for (const key of CLIENT_OPTIONS)
    set(environmentName(key), options[key] ?? environment[environmentName(key)]);
  // A flag takes precedence over the environment.
  if (options.clusterTokenFile !== undefined) delete variables.TALUS_CLUSTER_TOKEN;
  if (!isAbsolute(location))
    for (const [name, value] of Object.entries(environment)) if (S3_VARIABLE.test(name)) set(name, value);
  if (variables.TALUS_CREDENTIAL)
    throw new Error(
      "an admin credential expires, so a service cannot use it: schedule the backup on one of the cluster's machines, without --credential or TALUS_CREDENTIAL",
    );
  if (variables.AWS_SESSION_TOKEN)
    throw new Error(
      "AWS_SESSION_TOKEN expires, so a service cannot use it: use the machine's role, AWS_PROFILE or a permanent access key",
    );
  return variables;
}
