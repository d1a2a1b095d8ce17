/**
 * Chooses the address at which other machines reach this one, where the operator names none: that of the default route's interface, or else the
 * first that is no bridge to containers. Host names are never resolved: a machine may not know its own.
 */
import { readFileSync } from 'node:fs';
import { BlockList, isIP } from 'node:net';
import { hostname, type NetworkInterfaceInfo, networkInterfaces } from 'node:os';

type Interfaces = Readonly<Record<string, readonly NetworkInterfaceInfo[] | undefined>>;

/** Interfaces that lead to containers and virtual machines on this machine only. */
const BRIDGES = /^(docker|br-|veth|virbr|cni|flannel|cali|podman|lxc|lxd|vmnet)/;

/** Addresses for other machines, the best first. Empty without a network. Pure. */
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

/** This machine's addresses, the best first. */
export function localAddresses(): readonly string[] {
  return externalAddresses(networkInterfaces(), defaultInterface());
}

/**
 * The address to announce instead of `previous`: `previous` itself while an interface has it, else one of the same family, preferably in a subnet
 * with one of the `peers`. Undefined without a network. Pure.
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

/** `currentAddress` for this machine's interfaces. */
export function currentLocalAddress(previous: string, peers: readonly string[]): string | undefined {
  return currentAddress(previous, peers, networkInterfaces(), defaultInterface());
}

/** The node's name where the operator gives none. */
export function defaultNodeName(): string {
  const name = hostname().split('.')[0]!.slice(0, NAME_LENGTH_MAX);
  return name === '' || name === 'localhost' ? 'node-1' : name;
}

/** Leaves room for a number behind it. */
const NAME_LENGTH_MAX = 56;

function family({ family }: NetworkInterfaceInfo): number {
  return family === 'IPv4' ? 4 : 6;
}

/** Linux' table has a line for each route: interface, destination and more, as hexadecimal numbers. */
function defaultInterface(): string | undefined {
  try {
    const routes = readFileSync('/proc/net/route', 'utf8').split('\n').slice(1);
    return routes.map((line) => line.split('\t')).find(([, destination]) => destination === '00000000')?.[0];
  } catch {
    return undefined;
  }
}
