/**
 * The two client ports of a node. On the standalone port (`plain`), the node serves any key. On the `cluster`
 * port it serves only its own keys, as Redis Cluster clients expect.
 */
export type Port = 'plain' | 'cluster';
