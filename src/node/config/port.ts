/**
 * The two client ports of a node. `'plain'` is the standalone port, on which the whole cluster looks like a
 * single Redis server: the node accepts any key and forwards the command if necessary. On the `'cluster'`
 * port, the node serves only its own keys and redirects other requests with MOVED, as Redis Cluster clients
 * expect.
 */
export type Port = 'plain' | 'cluster';
