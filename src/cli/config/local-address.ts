/**
 * Detects the address that this machine advertises to other nodes when the operator does not specify one.
 * Prefers the interface of the default route, then the first interface that is not a container bridge. Never
 * resolves host names, because a machine may be unable to resolve its own.
 */
import { readFileSync } from 'node:fs';
import { BlockList, isIP } from 'node:net';
import { hostname, type NetworkInterfaceInfo, networkInterfaces } from 'node:os';

type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

/** Interfaces that only connect to local containers and virtual machines. */
const BRIDGES = /^(docker|br-|veth|virbr|cni|flannel|cali|podman|lxc|lxd|vmnet)/;

/**
 * Returns the addresses that other machines could connect to, in order of preference. Returns an empty list
 * if there is no network.
 */
export function externalAddresses(
  interfaces: Interfaces,
  defaultRouteInterface: string | undefined,
): readonly string[] {
  const rank = (name: string): number => (name === defaultRouteInterface ? 0 : BRIDGES.test(name) ? 2 : 1);
  return Object.entries(interfaces)
    .flatMap(([name, addresses = []]) => addresses.map((address) => ({ name, address })))
    .filter(({ address }) => !address.internal && !/^(fe80:|169\.254\.)/i.test(address.address))
    .sort((a, b) => rank(a.name) - rank(b.name) || family(a.address) - family(b.address))
    .map(({ address }) => address.address);
}

/** Returns this machine's external addresses in order of preference. */
export function localAddresses(): readonly string[] {
  return externalAddresses(networkInterfaces(), defaultInterface());
}

/**
 * Returns the address to advertise. This is `previous` if an interface still has it. Otherwise it is an
 * address of the same IP family, preferably in the same subnet as one of the `peers`. Returns undefined if
 * there is no network.
 */
export function currentAddress(
  previous: string,
  peers: readonly string[],
  interfaces: Interfaces,
  defaultRouteInterface: string | undefined,
): string | undefined {
  const all = Object.values(interfaces).flatMap((addresses = []) => addresses);
  if (all.some(({ address }) => address === previous)) return previous;
  const candidates = externalAddresses(interfaces, defaultRouteInterface).filter(
    (address) => isIP(address) === isIP(previous),
  );
  const isNearPeer = (candidate: string): boolean => {
    const prefix = all.find(({ address }) => address === candidate)?.cidr?.split('/')[1];
    if (prefix === undefined) return false;
    const type = isIP(candidate) === 4 ? 'ipv4' : 'ipv6';
    const subnet = new BlockList();
    subnet.addSubnet(candidate, Number(prefix), type);
    return peers.some((peer) => isIP(peer) === isIP(candidate) && subnet.check(peer, type));
  };
  return candidates.find(isNearPeer) ?? candidates[0];
}

/** Calls `currentAddress` with this machine's interfaces. */
export function currentLocalAddress(previous: string, peers: readonly string[]): string | undefined {
  return currentAddress(previous, peers, networkInterfaces(), defaultInterface());
}

/** Returns the default node name, which is derived from the hostname. */
export function defaultNodeName(): string {
  const name = hostname().split('.')[0]!.slice(0, NAME_LENGTH_MAX);
  return name === '' || name === 'localhost' ? 'node-1' : name;
}

/** Leaves room for a numeric suffix. */
const NAME_LENGTH_MAX = 56;

function family({ family }: NetworkInterfaceInfo): number {
  return family === 'IPv4' ? 4 : 6;
}

/**
 * Returns the interface of the default route on Linux. /proc/net/route has one line per route, which starts
 * with the interface and the destination in hexadecimal.
 */
function defaultInterface(): string | undefined {
  try {
    const routes = readFileSync('/proc/net/route', 'utf8').split('\n').slice(1);
    return routes.map((line) => line.split('\t')).find(([, destination]) => destination === '00000000')?.[0];
  } catch {
    return undefined;
  }
}
