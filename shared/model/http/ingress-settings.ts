import { messageOf, ShoalError } from '../../errors.ts';
import type { HttpIngressSettings } from '../../gen/shoal/v1/ingress.ts';
import type { ClusterSpec } from '../../gen/shoal/v1/objects.ts';
import { isHttpLogDriver, missingHttpLogOption } from '../logging/http-log-options.ts';
import { isForwarding } from '../logging/log-driver.ts';
import { FORWARDING_DRIVERS, logModeError, logOptionError } from '../logging/log-options.ts';
import { parseConstraints } from '../service/constraint.ts';
import { isWildcard, normalizeHost } from './host-name.ts';
import { MAX_ADDRESS_RANGES, normalizeRange } from './option-parsers.ts';

const MAX_CONSTRAINTS = 32;
const MAX_CONSTRAINT_LENGTH = 512;
const MAX_LOG_OPTIONS_LENGTH = 8192;
const SPLUNK_TOKEN = 'splunk-token';

const DEFAULT_SETTINGS: HttpIngressSettings = {
  constraints: [],
  httpPort: 80,
  httpsPort: 443,
  trustedProxies: [],
  proxyProtocol: false,
  defaultRoute: '',
  defaultCertificate: '',
  accessLog: false,
  accessLogDriver: '',
  accessLogOptions: {},
};

/** Returns the cluster's proxy settings with the defaults filled in, and with address ranges in CIDR notation. */
export function ingressSettingsOf(
  spec: Pick<ClusterSpec, 'httpIngress'> | undefined,
): HttpIngressSettings {
  const given = spec?.httpIngress ?? DEFAULT_SETTINGS;
  return {
    ...given,
    httpPort: given.httpPort || DEFAULT_SETTINGS.httpPort,
    httpsPort: given.httpsPort || DEFAULT_SETTINGS.httpsPort,
    trustedProxies: [...new Set(given.trustedProxies.map((each) => normalizeRange(each) ?? each))],
    defaultRoute: normalizeHost(given.defaultRoute) ?? given.defaultRoute,
    defaultCertificate: normalizeHost(given.defaultCertificate) ?? given.defaultCertificate,
  };
}

/** Throws ShoalError `invalid-argument` if the proxy settings are invalid. */
export function checkIngressSettings(spec: Pick<ClusterSpec, 'httpIngress'>): void {
  const { constraints, httpPort, httpsPort, trustedProxies, proxyProtocol } =
    ingressSettingsOf(spec);
  if (
    constraints.length > MAX_CONSTRAINTS ||
    constraints.some(({ length }) => length > MAX_CONSTRAINT_LENGTH)
  ) {
    throw invalid(
      `at most ${MAX_CONSTRAINTS} constraints of ${MAX_CONSTRAINT_LENGTH} characters are allowed`,
    );
  }
  try {
    parseConstraints(constraints);
  } catch (error) {
    throw invalid(messageOf(error));
  }
  if (Math.max(httpPort, httpsPort) > 65_535) throw invalid('a port must be from 1 to 65535');
  if (httpPort === httpsPort) throw invalid(`HTTP and HTTPS cannot both use port ${httpPort}`);
  if (trustedProxies.length > MAX_ADDRESS_RANGES) {
    throw invalid(`at most ${MAX_ADDRESS_RANGES} trusted proxies are allowed`);
  }
  const range = trustedProxies.find((each) => normalizeRange(each) === undefined);
  if (range !== undefined) {
    throw invalid(
      `trusted proxy ${JSON.stringify(range)} is not valid: use an address or a range such as 192.0.2.0/24`,
    );
  }
  checkDefaults(ingressSettingsOf(spec));
  if (proxyProtocol && trustedProxies.length === 0) {
    throw invalid(
      'the PROXY protocol is accepted only from trusted proxies: add the addresses of your load balancers',
    );
  }
  const problem = accessLogProblem(ingressSettingsOf(spec));
  if (problem !== undefined) throw invalid(`access log: ${problem}`);
}

function accessLogProblem(settings: HttpIngressSettings): string | undefined {
  const { accessLogDriver: driver, accessLogOptions: options } = settings;
  if (driver === '') {
    return Object.keys(options).length === 0 ? undefined : 'log options need a log driver';
  }
  if (!isForwarding(driver)) {
    return `log driver ${JSON.stringify(driver)} is not supported: use one of ${FORWARDING_DRIVERS.join(', ')}`;
  }
  if (JSON.stringify(options).length > MAX_LOG_OPTIONS_LENGTH) {
    return `the log options are longer than ${MAX_LOG_OPTIONS_LENGTH} characters`;
  }
  if (SPLUNK_TOKEN in options) {
    return `every user can read these settings: set ${SPLUNK_TOKEN} in "log-opts" on the hosts`;
  }
  const missing = isHttpLogDriver(driver)
    ? missingHttpLogOption(driver, { ...options, [SPLUNK_TOKEN]: 'on the hosts' })
    : undefined;
  return missing ?? logOptionError(driver, options) ?? logModeError(options);
}

function checkDefaults({ defaultRoute, defaultCertificate }: HttpIngressSettings): void {
  if (
    defaultRoute !== '' &&
    (normalizeHost(defaultRoute) === undefined || isWildcard(defaultRoute))
  ) {
    throw invalid('the default route must be a host name without a wildcard, a port or a path');
  }
  if (defaultCertificate !== '' && normalizeHost(defaultCertificate) === undefined) {
    throw invalid('the default certificate must be the host name of a route');
  }
}

function invalid(message: string): ShoalError {
  return new ShoalError('invalid-argument', `HTTP ingress: ${message}`);
}
