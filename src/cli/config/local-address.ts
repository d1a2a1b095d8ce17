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
export function outerAddresses(interfaces: Interfaces, wayOut: string | undefined): readonly string[] {
  const rank = (name: string): number => (name === wayOut ? 0 : BRIDGES.test(name) ? 2 : 1);
  return Object.entries(interfaces)
    .flatMap(([name, addresses = []]) => addresses.map((address) => ({ name, address })))
    .filter(({ address }) => !address.internal && !/^(fe80:|169\.254\.)/i.test(address.address))
    .sort((one, other) => rank(one.name) - rank(other.name) || family(one.address) - family(other.address))
    .map(({ address }) => address.address);
}

/** This machine's addresses, the best first. */
export function ownAddresses(): readonly string[] {
  return outerAddresses(networkInterfaces(), defaultInterface());
}

/**
 * The address to announce instead of `previous`: `previous` itself while an interface has it, else one of the same family, preferably in a subnet
 * with one of the `peers`. Undefined without a network. Pure.
 */
export function currentAddress(
  previous: string,
  peers: readonly string[],
  interfaces: Interfaces,
  wayOut: string | undefined,
): string | undefined {
  const all = Object.values(interfaces).flatMap((addresses = []) => addresses);
  if (all.some(({ address }) => address === previous)) return previous;
  const choices = outerAddresses(interfaces, wayOut).filter((address) => isIP(address) === isIP(previous));
  const isNearPeer = (choice: string): boolean => {
    const prefix = all.find(({ address }) => address === choice)?.cidr?.split('/')[1];
    if (prefix === undefined) return false;
    const type = isIP(choice) === 4 ? 'ipv4' : 'ipv6';
    const subnet = new BlockList();
    subnet.addSubnet(choice, Number(prefix), type);
    return peers.some((peer) => isIP(peer) === isIP(choice) && subnet.check(peer, type));
  };
  return choices.find(isNearPeer) ?? choices[0];
}

/** `currentAddress` for this machine's interfaces. */
export function ownCurrentAddress(previous: string, peers: readonly string[]): string | undefined {
  return currentAddress(previous, peers, networkInterfaces(), defaultInterface());
}

/** The node's name where the operator gives none. */
export function ownName(): string {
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
