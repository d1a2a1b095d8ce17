/**
 * The configuration schema of a standalone placement manager (PM): each setting with its valid range, default
 * value and `--help` text.
 */
import { z } from 'zod';
import { managerSettings } from '../cluster/manager-settings.js';
import { ADDRESS_PATTERN, HOST_PATTERN } from '../runtime/config-parsing.js';

const port = z.int().min(0).max(65535);

export const pmConfigSchema = z.object({
  dataDir: z
    .string()
    .min(1)
    .default('./data/pm-1')
    .describe('directory for the pid file, the log and the embedded metadata store'),
  host: z
    .string()
    .regex(HOST_PATTERN, 'a host name or IP address, without a port')
    .default('127.0.0.1')
    .describe('address to listen on'),
  port: port.default(9300).describe('gRPC port for the admin and placement APIs'),
  httpPort: port.optional().describe('port for /metrics, /healthz and /readyz (default port + 1)'),
  advertise: z
    .string()
    .regex(ADDRESS_PATTERN, 'host:port')
    .optional()
    .describe('host:port at which other PMs can reach this PM (default: the host and port settings)'),
  metadata: z
    .string()
    .regex(/^(embedded|etcds?:\/\/[^/\s]+(\/\S*)?)$/, '"embedded" or "etcd://host:port,host:port/prefix"')
    .default('embedded')
    .describe('metadata store: embedded, or etcd://host:port,.../prefix'),
  etcdUsername: z.string().optional().describe('user name for etcd authentication'),
  etcdPassword: z.string().optional().describe('password for etcd authentication').meta({ secret: true }),
  etcdPasswordFile: z.string().optional(),
  bootstrapNodes: z
    .int()
    .min(1)
    .max(1000)
    .default(3)
    .describe('number of nodes to wait for before creating the default table'),
  ...managerSettings({ replaceAfterSeconds: 0 }),
  clusterToken: z
    .string()
    .min(1)
    .optional()
    .describe('secret shared by all processes in the cluster')
    .meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z
    .string()
    .optional()
    .describe(
      'PEM certificate of this process; enables mutual TLS together with tls-key-file and tls-ca-file',
    ),
  tlsKeyFile: z.string().optional().describe('PEM private key of this process'),
  tlsCaFile: z.string().optional().describe("PEM certificate of the cluster's certificate authority (CA)"),
  tlsCaKeyFile: z
    .string()
    .optional()
    .describe(
      "PEM private key of the cluster's CA; allows this process to renew its own certificate and to admit new nodes",
    ),
  logTo: z
    .enum(['file', 'stderr'])
    .default('file')
    .describe('log destination: the file <data-dir>/log, or standard error'),
  logLevel: z
    .enum(['debug', 'info', 'warn', 'error'])
    .default('info')
    .describe('minimum severity of logged messages'),
});

export type PmConfig = z.output<typeof pmConfigSchema>;
