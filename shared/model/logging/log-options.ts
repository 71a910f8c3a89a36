import { HTTP_LOG_OPTIONS, httpLogOptionError } from './http-log-options.ts';
import { logNumber } from './log-number.ts';

/** The drivers that forward logs to another system and keep a local copy for `docker logs`. */
export const FORWARDING_DRIVERS = [
  'journald',
  'syslog',
  'gelf',
  'fluentd',
  'splunk',
  'awslogs',
  'gcplogs',
] as const;
export type ForwardingDriver = (typeof FORWARDING_DRIVERS)[number];

type Options = Readonly<Record<string, string>>;

/** A log destination. Unix sockets use `path`, and other schemes use `host` and `port`. */
export type LogAddress = Readonly<{ scheme: string; host: string; port: number; path: string }>;

const SHARED = [
  'tag',
  'labels',
  'labels-regex',
  'env',
  'env-regex',
  'mode',
  'max-buffer-size',
  'cache-max-size',
  'cache-max-file',
  'cache-compress',
];
const OPTIONS: Readonly<Record<ForwardingDriver, readonly string[]>> = {
  ...HTTP_LOG_OPTIONS,
  journald: [],
  syslog: [
    'syslog-address',
    'syslog-facility',
    'syslog-format',
    'syslog-tls-ca-cert',
    'syslog-tls-cert',
    'syslog-tls-key',
    'syslog-tls-skip-verify',
  ],
  gelf: ['gelf-address', 'gelf-compression-type', 'gelf-compression-level'],
  fluentd: [
    'fluentd-address',
    'fluentd-async',
    'fluentd-request-ack',
    'fluentd-sub-second-precision',
  ],
};
/**
 * Docker's buffering and retry options, which have no effect in Shoal. The on-host log is the buffer, and each line is
 * retried until it is delivered.
 */
const TUNING = [
  'gelf-tcp-max-reconnect',
  'gelf-tcp-reconnect-delay',
  'fluentd-async-connect',
  'fluentd-async-reconnect-interval',
  'fluentd-buffer-limit',
  'fluentd-max-retries',
  'fluentd-retry-wait',
  'fluentd-write-timeout',
  'splunk-verify-connection',
  'awslogs-max-buffered-events',
];
const CACHE_NEEDED =
  "log opt 'cache-disabled' is not supported: logs are forwarded from the local cache; limit its size with cache-max-size and cache-max-file";

/** Reports whether any forwarding driver supports an option. */
export function isForwardingOption(name: string): boolean {
  return [...SHARED, ...Object.values(OPTIONS).flat(), ...TUNING].includes(name);
}

/** Reports whether `name` is a forwarding driver that supports `option`. */
export function hasLogOption(name: string, option: string): boolean {
  const driver = FORWARDING_DRIVERS.find((each) => each === name);
  if (driver === undefined) return false;
  const tuning = TUNING.filter((each) => each.startsWith(`${driver}-`));
  return [...SHARED, ...OPTIONS[driver], ...tuning].includes(option);
}

/** Reports whether an option is accepted for compatibility but has no effect. */
export function isTuningOption(name: string): boolean {
  return TUNING.includes(name);
}

const PORTS: Readonly<Record<string, number>> = { syslog: 514, fluentd: 24224 };
const SCHEMES: Readonly<Record<string, readonly string[]>> = {
  syslog: ['udp', 'tcp', 'tcp+tls', 'unix', 'unixgram'],
  gelf: ['udp', 'tcp'],
  fluentd: ['tcp', 'tls', 'unix'],
};

export const SYSLOG_FACILITIES = [
  'kern',
  'user',
  'mail',
  'daemon',
  'auth',
  'syslog',
  'lpr',
  'news',
  'uucp',
  'cron',
  'authpriv',
  'ftp',
  '',
  '',
  '',
  '',
  'local0',
  'local1',
  'local2',
  'local3',
  'local4',
  'local5',
  'local6',
  'local7',
] as const;
export const SYSLOG_FORMATS = ['', 'rfc3164', 'rfc5424', 'rfc5424micro'] as const;

/** Parses a syslog facility name or number. Returns undefined if it is invalid. */
export function syslogFacility(text: string): number | undefined {
  if (text === '') return SYSLOG_FACILITIES.indexOf('daemon');
  const named = (SYSLOG_FACILITIES as readonly string[]).indexOf(text);
  if (named >= 0) return named;
  return /^\d+$/.test(text) && Number(text) < SYSLOG_FACILITIES.length ? Number(text) : undefined;
}

/**
 * Returns the driver's destination, or undefined if it is absent or invalid. `logOptionError` reports invalid
 * addresses.
 */
export function logAddress(driver: ForwardingDriver, options: Options): LogAddress | undefined {
  const text = options[`${driver}-address`] ?? '';
  const parsed = parseAddress(driver, text);
  return typeof parsed === 'string' ? undefined : parsed;
}

/** Returns the parsed address, an error message if it is invalid, or undefined if it is empty. */
function parseAddress(driver: ForwardingDriver, text: string): LogAddress | string | undefined {
  if (text === '') return undefined;
  const whole = driver === 'fluentd' && !text.includes('://') ? `tcp://${text}` : text;
  const [, scheme = '', rest = ''] = /^([a-z+]+):\/\/(.+)$/.exec(whole) ?? [];
  if (scheme === '') return `${driver}-address should be in form proto://address, got ${text}`;
  if (SCHEMES[driver]?.includes(scheme) !== true) return `unsupported scheme: '${scheme}'`;
  if (scheme.startsWith('unix')) {
    return rest.startsWith('/')
      ? { scheme, host: '', port: 0, path: rest }
      : `${driver}-address needs an absolute path, got ${text}`;
  }
  const [, six, four, port] = /^(?:\[([^\]]+)\]|([^:/]+))(?::(\d{1,5}))?\/?$/.exec(rest) ?? [];
  const host = six ?? four;
  const number = port === undefined ? PORTS[driver] : Number(port);
  if (host === undefined || number === undefined || number < 1 || number > 65_535) {
    return `please provide ${driver}-address as proto://host:port`;
  }
  return { scheme, host, port: number, path: '' };
}

/** Returns an error message if a driver's options are invalid, in Docker's wording where one exists. */
export function logOptionError(driver: ForwardingDriver, options: Options): string | undefined {
  for (const [name, value] of Object.entries(options)) {
    if (hasLogOption(driver, name)) continue;
    if (name !== 'cache-disabled') return `unknown log opt '${name}' for ${driver} log driver`;
    if (value !== 'false') return CACHE_NEEDED;
  }
  const option = (name: string) => options[name] ?? '';
  const address = parseAddress(driver, option(`${driver}-address`));
  if (typeof address === 'string') return address;
  if (driver === 'gelf' && address === undefined) return 'gelf-address is a required parameter';
  if (syslogFacility(option('syslog-facility')) === undefined) return 'invalid syslog facility';
  if (!(SYSLOG_FORMATS as readonly string[]).includes(option('syslog-format'))) {
    return 'invalid syslog format';
  }
  const compression = option('gelf-compression-type');
  if (!['', 'gzip', 'zlib', 'none'].includes(compression)) {
    return `unknown value "${compression}" for log opt "gelf-compression-type" for gelf log driver`;
  }
  const level = option('gelf-compression-level');
  if (!/^(|-1|\d)$/.test(level)) {
    return `unknown value "${level}" for log opt "gelf-compression-level" for gelf log driver`;
  }
  if (address?.scheme === 'tcp' && driver === 'gelf' && `${compression}${level}` !== '') {
    return 'compression is only supported on UDP';
  }
  return httpLogOptionError(options) ?? sharedOptionError(options);
}

/** Returns an error message if `mode` or `max-buffer-size` is invalid. All drivers have these options. */
export function logModeError(options: Options): string | undefined {
  const { mode = '' } = options;
  if (!['', 'blocking', 'non-blocking'].includes(mode)) {
    return `logger: logging mode not supported: ${mode}`;
  }
  if (options['max-buffer-size'] !== undefined && mode !== 'non-blocking') {
    return "logger: max-buffer-size option is only supported with 'mode=non-blocking'";
  }
  return numberOptionError(options, 'max-buffer-size');
}

function numberOptionError(options: Options, name: string): string | undefined {
  const value = options[name];
  return value !== undefined && !logNumber(name, value)
    ? `invalid value for ${name}: "${value}"`
    : undefined;
}

function sharedOptionError(options: Options): string | undefined {
  return (
    logModeError(options) ??
    numberOptionError(options, 'cache-max-size') ??
    numberOptionError(options, 'cache-max-file')
  );
}
