/**
 * PM's settings, each with its bounds, default and a line for --help.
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
    .describe('folder for the pid file, the log and embedded metadata'),
  host: z
    .string()
    .regex(HOST_PATTERN, 'a name or an address, without a port')
    .default('127.0.0.1')
    .describe('address to listen on'),
  port: port.default(9300).describe('gRPC port: admin and placement'),
  httpPort: port.optional().describe('port for /metrics, /healthz and /readyz (default port + 1)'),
  advertise: z
    .string()
    .regex(ADDRESS_PATTERN, 'host:port')
    .optional()
    .describe('host:port where other PMs reach this one (default host:port)'),
  metadata: z
    .string()
    .regex(/^(embedded|etcds?:\/\/[^/\s]+(\/\S*)?)$/, '"embedded" or "etcd://host:port,host:port/prefix"')
    .default('embedded')
    .describe('where metadata is kept: embedded, or etcd://host:port,.../prefix'),
  etcdUsername: z.string().optional().describe('user name at etcd'),
  etcdPassword: z.string().optional().describe('password at etcd').meta({ secret: true }),
  etcdPasswordFile: z.string().optional(),
  bootstrapNodes: z
    .int()
    .min(1)
    .max(1000)
    .default(3)
    .describe('nodes to wait for before table default is made'),
  ...managerSettings({ replaceAfterSeconds: 0 }),
  clusterToken: z
    .string()
    .min(1)
    .optional()
    .describe('the secret shared by all processes of the cluster')
    .meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z
    .string()
    .optional()
    .describe('PEM certificate of this process; mutual TLS with the two below'),
  tlsKeyFile: z.string().optional().describe('PEM key of this process'),
  tlsCaFile: z.string().optional().describe("PEM certificate of the cluster's own authority"),
  tlsCaKeyFile: z
    .string()
    .optional()
    .describe(
      'PEM key of that authority: with it this process renews its certificate, and lets new machines join',
    ),
  logTo: z.enum(['file', 'stderr']).default('file').describe('<data-dir>/log, or standard error'),
  logLevel: z.enum(['debug', 'info', 'warn', 'error']).default('info').describe('least level that is logged'),
});

export type PmConfig = z.output<typeof pmConfigSchema>;
