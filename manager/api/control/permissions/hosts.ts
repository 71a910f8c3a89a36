// Rules for settings that are applied by a host's kernel or daemon.
import type { LogDriver, Ulimit } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isLogOption } from '../../../../shared/model/logging/log-driver.ts';
import { isTuningOption } from '../../../../shared/model/logging/log-options.ts';
import {
  type Cidr,
  cidrContains,
  cidrsOverlap,
  parseCidr,
  parseIp,
} from '../../../../shared/model/network/cidr.ts';
import { type Context, type Restriction, setting } from './rules.ts';

type Strings = Readonly<Record<string, string>>;

const LOCAL_LOG_DRIVERS = ['json-file', 'local', 'none'];
/** Kernel parameters that belong to the container's own network, IPC or UTS namespace. */
const NAMESPACED_SYSCTL =
  /^(net\..+|fs\.mqueue\..+|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced|domainname))$/;
/** Highest limit that gives a process no CPU priority over other containers. A `nice` limit of 20 permits the nice value 0. */
const PRIORITY_LIMITS: Readonly<Record<string, number>> = { rtprio: 0, nice: 20 };
const PRIVATE_RANGES = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7'].flatMap(
  (range) => parseCidr(range) ?? [],
);
/** A larger subnet would use up much of the address pool that all teams share. */
const MIN_PREFIX = { 4: 16, 6: 48 } as const;

/**
 * A log driver can require a permission, because the host forwards logs from its own network namespace, to its own
 * sockets, and with its own credentials.
 */
export function logDriver(name: string): Restriction[] {
  return LOCAL_LOG_DRIVERS.includes(name) ? [] : [setting('hosts', `the log driver ${name}`)];
}

/** Options also apply without a driver name, because they are merged with the host's default driver and its options. */
export function logOptions(options: Strings, _: Context, driver: LogDriver): Restriction[] {
  const restricted = Object.entries(options).filter(
    ([name]) => !isLogOption(name.replace(/^cache-/, '')) && !isTuningOption(name),
  );
  // Compare the options as a whole, because removing one option changes the effect of the others. For example, without
  // splunk-token the host's own token is sent to splunk-url.
  const details = [driver.name, Object.fromEntries(restricted)];
  return restricted.map(([name]) => setting('hosts', `the log option ${name}`, details));
}

export function sysctls(values: Strings): Restriction[] {
  return Object.entries(values)
    .filter(([name]) => !NAMESPACED_SYSCTL.test(name.replaceAll('/', '.')))
    .map(([name, value]) => setting('hosts', `the host-wide sysctl ${name}`, value));
}

export function ulimit({ name, soft, hard }: Ulimit): Restriction[] {
  const max = Object.hasOwn(PRIORITY_LIMITS, name) ? PRIORITY_LIMITS[name] : undefined;
  // A negative limit means unlimited.
  if (max === undefined || [soft, hard].every((limit) => limit >= 0 && limit <= max)) return [];
  return [setting('hosts', `CPU priority through the ulimit ${name}`, [soft, hard])];
}

export function subnet(text: string, { view }: Context): Restriction[] {
  const cidr = parseCidr(text);
  if (cidr === undefined) return []; // Spec validation rejects a malformed subnet.
  const restricted = (why: string) => [setting('hosts', `the subnet ${text}, which ${why}`)];
  if (cidr.prefix < MIN_PREFIX[cidr.family]) {
    return restricted(`is larger than /${MIN_PREFIX[cidr.family]}`);
  }
  if (!PRIVATE_RANGES.some((range) => cidrsOverlap(range, cidr))) {
    return restricted('is not in a private address range');
  }
  for (const { status, description, managerStatus } of view.all('node')) {
    const managerHost = managerStatus?.address.replace(/^\[?(.*?)\]?:\d+$/, '$1');
    const addresses = [status?.address, description?.dataPathAddress, managerHost];
    if (addresses.some((address) => contains(cidr, address))) {
      return restricted(`contains the address of node ${description?.hostname}`);
    }
  }
  return [];
}

function contains(cidr: Cidr, address: string | undefined): boolean {
  const ip = parseIp(address ?? '');
  return ip !== undefined && cidrContains(cidr, ip);
}
