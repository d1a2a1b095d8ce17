/**
 * Resolves the region and credentials for S3. The region comes from the environment or the profile.
 *
 * Credentials come from the AWS SDK's default provider chain: profiles (static keys, assumed roles, SSO,
 * `credential_process`), a web identity, the container's role and the instance's role. The SDK reads
 * `process.env`. It is imported on first use, so a backup whose keys, region and endpoint are in the environment never
 * loads it. This file adds retries, and a cache that survives a short outage of the credentials service.
 */
import { readFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { decodeText } from '../runtime/config-parsing.js';
import { type Env, pause } from '../runtime/env.js';

export interface AwsKeys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  readonly expiration?: Date | undefined;
}

type Profile = Readonly<Record<string, string | undefined>>;

/** Credentials are renewed this long before they expire. */
const RENEW_BEFORE_MS = 5 * 60_000;
/** Delay before retrying a failed renewal while the old credentials are still valid. */
const RENEW_RETRY_MS = 30_000;
const REQUEST_TIMEOUT_MS = 5000;
const ATTEMPTS = 4;
const RETRY_MS = 250;
/** No new attempt starts after this time, so that a machine outside AWS fails quickly. */
const RETRY_WINDOW_MS = 10_000;
/** The hosts that the SDK contacts over plain HTTP for a container's credentials. */
const SDK_CONTAINER_HOST = /^(?:localhost|127\.[\d.]+|\[::1\]|169\.254\.170\.23?|\[fd00:ec2::23\])$/;
/** The settings with which a profile names a source of credentials. */
const CREDENTIAL_SETTING =
  /^(?:aws_(?:access_key_id|secret_access_key)|credential_(?:process|source)|source_profile|web_identity_token_file|sso_(?:account_id|role_name))$/;

export class AwsCredentials {
  private cached: AwsKeys | undefined;
  private renewAtMs = 0;
  private loading: Promise<AwsKeys> | undefined;

  constructor(private readonly env: Pick<Env, 'after' | 'wallMs'>) {}

  async keys(): Promise<AwsKeys> {
    if (this.cached !== undefined && this.env.wallMs() < this.renewAtMs) return this.cached;
    this.loading ??= this.renew().finally(() => {
      this.loading = undefined;
    });
    return this.loading;
  }

  /** Discards the cached credentials, so that the next call reloads them. Called when S3 rejects them. */
  invalidate(): void {
    this.cached = undefined;
  }

  private async renew(): Promise<AwsKeys> {
    try {
      this.cached = keysFromEnvironment() ?? (await this.loadWithRetries());
      this.renewAtMs = expiryMs(this.cached) - RENEW_BEFORE_MS;
    } catch (error) {
      const nowMs = this.env.wallMs();
      if (this.cached === undefined || nowMs >= expiryMs(this.cached)) throw error;
      this.renewAtMs = Math.min(nowMs + RENEW_RETRY_MS, expiryMs(this.cached));
    }
    return this.cached;
  }

  private async loadWithRetries(): Promise<AwsKeys> {
    const { AWS_PROFILE } = process.env;
    const profile = await loadProfile();
    // The SDK would skip a misspelled profile, and use the machine's role instead.
    if (profile === undefined && AWS_PROFILE)
      throw new Error(`AWS_PROFILE=${AWS_PROFILE} is not defined in ${profilePaths().join(' or ')}`);
    const deadlineMs = this.env.wallMs() + RETRY_WINDOW_MS;
    for (let attempt = 1; ; attempt++) {
      try {
        return await loadKeys(profile);
      } catch (error) {
        if (attempt === ATTEMPTS || !isTransient(error as SdkError) || this.env.wallMs() >= deadlineMs)
          throw new Error(describeSdkError(error as SdkError), { cause: error });
      }
      await pause(this.env, RETRY_MS * 2 ** attempt);
    }
  }
}

export async function resolveRegion(): Promise<string> {
  const { AWS_REGION, AWS_DEFAULT_REGION } = process.env;
  return AWS_REGION || AWS_DEFAULT_REGION || (await loadProfile())?.region || 'us-east-1';
}

/** Returns the profile's endpoint for S3, or else its endpoint for all services. */
export async function resolveEndpoint(): Promise<string | undefined> {
  const profile = await loadProfile();
  const isIgnored =
    process.env.AWS_IGNORE_CONFIGURED_ENDPOINT_URLS ?? profile?.ignore_configured_endpoint_urls;
  if (profile === undefined || isIgnored?.toLowerCase() === 'true') return undefined;
  const services = await loadProfile(`services.${profile.services}`);
  return services?.['s3.endpoint_url'] || profile.endpoint_url || undefined;
}

function expiryMs({ expiration }: AwsKeys): number {
  return expiration?.getTime() || Number.POSITIVE_INFINITY;
}

/**
 * Returns the keys from the environment, if set. They take precedence over AWS_PROFILE, as in the AWS CLI.
 * The JavaScript SDK would prefer the profile.
 */
function keysFromEnvironment(): AwsKeys | undefined {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = process.env;
  if (!accessKeyId && !secretAccessKey) return undefined;
  if (!accessKeyId) throw new Error('AWS_SECRET_ACCESS_KEY is set, but AWS_ACCESS_KEY_ID is not');
  if (!secretAccessKey) throw new Error('AWS_ACCESS_KEY_ID is set, but AWS_SECRET_ACCESS_KEY is not');
  return { accessKeyId, secretAccessKey, sessionToken: process.env.AWS_SESSION_TOKEN || undefined };
}

function profilePaths(): readonly [credentials: string, config: string] {
  const { AWS_SHARED_CREDENTIALS_FILE, AWS_CONFIG_FILE } = process.env;
  const expand = (path: string): string => (path.startsWith('~/') ? join(homedir(), path.slice(2)) : path);
  return [
    expand(AWS_SHARED_CREDENTIALS_FILE || '~/.aws/credentials'),
    expand(AWS_CONFIG_FILE || '~/.aws/config'),
  ];
}

/**
 * Rereads the profile files and passes their text to the SDK. The SDK would otherwise cache them forever, and
 * cannot decode the UTF-16 that PowerShell writes.
 */
async function loadProfile(section = process.env.AWS_PROFILE || 'default'): Promise<Profile | undefined> {
  const { externalDataInterceptor, parseKnownFiles } = await import('@smithy/core/config');
  for (const path of profilePaths())
    externalDataInterceptor.interceptFile(path, await readFile(path).then(decodeText, () => ''));
  return (await parseKnownFiles({}))[section];
}

/** Reads a token file and trims it. The SDK would send the trailing newline as part of the token. */
async function readToken(path: string | undefined): Promise<string | undefined> {
  return path ? readFile(path).then((bytes) => decodeText(bytes).trim()) : undefined;
}

async function loadKeys(profile: Profile = {}): Promise<AwsKeys> {
  const [{ defaultProvider }, { fromIni }, { externalDataInterceptor }] = await Promise.all([
    import('@aws-sdk/credential-provider-node'),
    import('@aws-sdk/credential-provider-ini'),
    import('@smithy/core/config'),
  ]);
  const { env } = process;
  // The warning concerns future SDK releases, which Talus users cannot act on.
  env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  // A token file that cannot be read matters only if the chain reaches it, and then the SDK reports it.
  const [webToken, fileToken] = await Promise.all(
    [env.AWS_WEB_IDENTITY_TOKEN_FILE, env.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE].map((path) =>
      readToken(path).catch(() => undefined),
    ),
  );
  if (webToken) externalDataInterceptor.interceptToken(env.AWS_WEB_IDENTITY_TOKEN_FILE!, webToken);
  const options = {
    timeout: REQUEST_TIMEOUT_MS,
    maxRetries: 0,
    roleSessionName: env.AWS_ROLE_SESSION_NAME ?? 'talus-backup',
    clientConfig: {
      region: await resolveRegion(),
      requestHandler: { requestTimeout: REQUEST_TIMEOUT_MS, throwOnRequestTimeout: true },
    },
    ...(fileToken && { awsContainerAuthorizationToken: fileToken, awsContainerAuthorizationTokenFile: '' }),
  };
  // If the profile's source failed, the default chain would go on to the machine's role, which is another identity.
  if (Object.keys(profile).some((key) => CREDENTIAL_SETTING.test(key))) return fromIni(options)();
  return defaultProvider(options)().catch((error: SdkError) => {
    const url = plainContainerUrl();
    if (url === undefined || error.$fault !== undefined) throw error;
    if (!env.AWS_CONTAINER_AUTHORIZATION_TOKEN && !env.AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE)
      return fetchContainerKeys(url);
    const message = `the container's token cannot be sent to ${url.origin} unencrypted: use HTTPS or a loopback address in AWS_CONTAINER_CREDENTIALS_FULL_URI`;
    throw Object.assign(new Error(message), { $fault: 'client' });
  });
}

/**
 * Returns the container credentials URL if it is one that Talus supports but the SDK does not: plain HTTP to
 * another host, such as a Docker Compose sidecar that needs no token.
 */
function plainContainerUrl(): URL | undefined {
  const { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: relative, AWS_CONTAINER_CREDENTIALS_FULL_URI: full } =
    process.env;
  if (relative || !full?.startsWith('http://')) return undefined;
  const url = new URL(full);
  return SDK_CONTAINER_HOST.test(url.hostname) ? undefined : url;
}

async function fetchContainerKeys(url: URL): Promise<AwsKeys> {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const response = await fetch(url, { signal });
  const body = (response.ok ? await response.json() : {}) as Profile;
  if (!body.AccessKeyId || !body.SecretAccessKey)
    throw new Error(`${url.origin} responded with status ${response.status} and returned no credentials`);
  return {
    accessKeyId: body.AccessKeyId,
    secretAccessKey: body.SecretAccessKey,
    sessionToken: body.Token,
    expiration: new Date(body.Expiration ?? Number.NaN),
  };
}

/** `$fault` is set on errors from STS and SSO. */
type SdkError = Error & { readonly $fault?: 'client' | 'server' };

/**
 * Returns true for the error that the provider chain throws when every source was absent or failed. The error
 * does not include the reasons.
 */
function isChainExhausted({ message }: SdkError): boolean {
  return message.startsWith('Could not load credentials from any providers');
}

/** Returns the name of the last source in the provider chain, or undefined if that source is disabled. */
function metadataService(): string | undefined {
  const { env } = process;
  if (env.AWS_CONTAINER_CREDENTIALS_RELATIVE_URI || env.AWS_CONTAINER_CREDENTIALS_FULL_URI)
    return "the container's credentials service";
  const isDisabled = env.AWS_EC2_METADATA_DISABLED && env.AWS_EC2_METADATA_DISABLED !== 'false';
  return isDisabled ? undefined : 'the instance metadata service';
}

function isTransient(error: SdkError): boolean {
  return isChainExhausted(error) ? metadataService() !== undefined : error.$fault !== 'client';
}

function describeSdkError(error: SdkError): string {
  if (!isChainExhausted(error)) return `failed to load S3 credentials: ${error.name}: ${error.message}`;
  const service = metadataService();
  const detail = service === undefined ? '' : ` (${service} returned none)`;
  return `no S3 credentials found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE${detail}`;
}
