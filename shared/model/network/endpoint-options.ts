import { ShoalError } from '../../errors.ts';

/** The `driver-opt` values in a `--network` flag of a container or service. */
export type EndpointOptions = Readonly<Record<string, string>>;
type Sysctls = Readonly<Record<string, string>>;

/** The prefix of options that Docker's drivers interpret. Other options are stored but have no effect. */
const DOCKER_OPTION_PREFIX = 'com.docker.network.';
export const INTERFACE_OPTION = `${DOCKER_OPTION_PREFIX}endpoint.ifname`;
/**
 * Per-interface sysctls, such as `net.ipv4.conf.IFNAME.log_martians=1,…`. The docker CLI lowercases the whole value.
 */
export const SYSCTLS_OPTION = `${DOCKER_OPTION_PREFIX}endpoint.sysctls`;
const KNOWN_OPTIONS = [INTERFACE_OPTION, SYSCTLS_OPTION];

/**
 * Validates endpoint options. Throws ShoalError `invalid-argument`, or `unimplemented` for a Docker option that Shoal
 * does not support.
 */
export function checkEndpointOptions(options: EndpointOptions): void {
  const invalid = settingsOf(options).find(
    (each) => !/^net\.[a-z0-9]+\.[a-z0-9_]+\.ifname\.[\w.]+=./i.test(each),
  );
  if (invalid !== undefined) {
    throw new ShoalError(
      'invalid-argument',
      `invalid endpoint sysctl "${invalid}": use for example net.ipv4.conf.IFNAME.log_martians=1`,
    );
  }
  const missing = Object.keys(options).find(
    (name) => name.startsWith(DOCKER_OPTION_PREFIX) && !KNOWN_OPTIONS.includes(name),
  );
  if (missing !== undefined) {
    const subject = `the endpoint driver option ${missing}`;
    throw new ShoalError('unimplemented', `this is not supported yet: ${subject}`);
  }
}

/** Returns an error message if an interface name is invalid. The kernel allows at most 15 characters. */
export function interfaceNameProblem(name: string): string | undefined {
  if (/^[\w.-]{1,15}$/.test(name)) return undefined;
  return `invalid interface name "${name}": use up to 15 characters`;
}

/** Returns warnings for options that no driver interprets. They are not errors, because Docker accepts them too. */
export function endpointWarnings(options: EndpointOptions): string[] {
  return Object.keys(options)
    .filter((name) => !name.startsWith(DOCKER_OPTION_PREFIX))
    .map(
      (name) =>
        `The endpoint driver option "${name}" has no effect: no network driver supports it.`,
    );
}

/** Returns the sysctls of an endpoint. Their names contain the placeholder `IFNAME` instead of the interface name. */
export function endpointSysctls(options: EndpointOptions): Sysctls {
  return Object.fromEntries(
    settingsOf(options).map((each) => {
      const at = each.indexOf('=');
      return [each.slice(0, at), each.slice(at + 1)];
    }),
  );
}

export function sysctlsOn(interfaceName: string, sysctls: Sysctls): Sysctls {
  return Object.fromEntries(
    Object.entries(sysctls).map(([name, value]) => [
      name.replace(/\bifname\b/i, interfaceName),
      value,
    ]),
  );
}

function settingsOf(options: EndpointOptions): string[] {
  return (options[SYSCTLS_OPTION] ?? '').split(',').filter(Boolean);
}
