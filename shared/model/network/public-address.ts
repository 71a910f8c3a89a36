import { cidrContains, parseCidr, parseIp } from './cidr.ts';

const UNROUTABLE = ['0.0.0.0/8', '127.0.0.0/8', '169.254.0.0/16'];
const PRIVATE = ['10.0.0.0/8', '100.64.0.0/10', '172.16.0.0/12', '192.168.0.0/16'];

export function isInSubnet(address: string, subnet: string): boolean {
  const [ip, cidr] = [parseIp(address), parseCidr(subnet)];
  return ip !== undefined && cidr !== undefined && cidrContains(cidr, ip);
}

/** Reports whether an IPv4 address can be that of a server. */
export function isUsable(address: string): boolean {
  return parseIp(address)?.family === 4 && !UNROUTABLE.some((one) => isInSubnet(address, one));
}

export function isPublic(address: string): boolean {
  return isUsable(address) && !PRIVATE.some((one) => isInSubnet(address, one));
}
