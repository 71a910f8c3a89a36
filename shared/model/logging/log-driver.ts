import { parseSize } from '../../docker/size.ts';
import { MIB } from '../../docker/units.ts';
import { ShoalError } from '../../errors.ts';
import type { LogDriver } from '../../gen/shoal/v1/objects.ts';
import { isManagedPluginName } from '../../plugins/plugin-file.ts';
import {
  httpLogOptionError,
  isHttpLogDriver,
  isOn,
  missingHttpLogOption,
} from './http-log-options.ts';
import { logNumber } from './log-number.ts';
import {
  FORWARDING_DRIVERS,
  type ForwardingDriver,
  logModeError,
  logOptionError,
} from './log-options.ts';

/** The supported log drivers. `local` differs from `json-file` in how much it retains by default. */
export const LOG_DRIVERS = ['json-file', 'local', 'none', ...FORWARDING_DRIVERS] as const;
export type LogDriverName = (typeof LOG_DRIVERS)[number];

const LOCAL = { maxBytes: 20 * MIB, maxFiles: 5 };
const DEFAULT_RETENTION = {
  'json-file': { maxBytes: 10 * MIB, maxFiles: 3 },
  local: LOCAL,
  none: { maxBytes: 0, maxFiles: 1 },
} as const;

const SIZE_OPTION = 'max-size';
const COUNT_OPTION = 'max-file';
/** Docker's `max-size` value for an unlimited log. */
export const UNLIMITED_LOG = '-1';
/** The options of Docker's `local` and `json-file` drivers. */
const KNOWN_OPTIONS = [
  SIZE_OPTION,
  COUNT_OPTION,
  'compress',
  'mode',
  'max-buffer-size',
  'labels',
  'labels-regex',
  'env',
  'env-regex',
  'tag',
];

export function isLogDriver(name: string): name is LogDriverName {
  return (LOG_DRIVERS as readonly string[]).includes(name);
}

/** Reports whether a name can refer to a log plugin. `etwlogs` is Docker's built-in driver for Windows. */
export function isLogPlugin(name: string): boolean {
  return !isLogDriver(name) && name !== 'etwlogs' && isManagedPluginName(name);
}

/** Reports whether a driver sends the log elsewhere, so that the file on the host is only a cache. */
export function isCachedLog(name: string): boolean {
  return isForwarding(name) || isLogPlugin(name);
}

export function isForwarding(name: string): name is ForwardingDriver {
  return (FORWARDING_DRIVERS as readonly string[]).includes(name);
}

/**
 * Returns the retention and buffering settings of a container's on-host log. Absent options get the driver's
 * defaults.
 */
export function logRetention(
  driver: string,
  options: Readonly<Record<string, string>>,
): Readonly<{
  logMaxBytes: number;
  logMaxFiles: number;
  logCompress?: boolean;
  logBufferBytes?: number;
}> {
  const prefix = isCachedLog(driver) ? 'cache-' : '';
  const { maxBytes, maxFiles } =
    isLogDriver(driver) && !isForwarding(driver) ? DEFAULT_RETENTION[driver] : LOCAL;
  const size = options[`${prefix}${SIZE_OPTION}`] ?? '';
  const isCompressed =
    driver === 'local' ? options.compress !== 'false' : isOn(options[`${prefix}compress`]);
  const neverWaits = driver !== 'none' && options.mode === 'non-blocking';
  return {
    logMaxBytes: size === UNLIMITED_LOG ? 0 : (parseSize(size) ?? maxBytes),
    logMaxFiles: logNumber(COUNT_OPTION, options[`${prefix}${COUNT_OPTION}`] ?? '') ?? maxFiles,
    ...(isCompressed && { logCompress: true }),
    ...(neverWaits && { logBufferBytes: logBufferBytes(options) }),
  };
}

/** Returns the buffer size for a log with `mode=non-blocking`. */
export function logBufferBytes(options: Readonly<Record<string, string>>): number {
  return parseSize(options['max-buffer-size'] ?? '') ?? MIB;
}

/** Reports whether Docker's `local` and `json-file` drivers support an option. */
export function isLogOption(name: string): boolean {
  return KNOWN_OPTIONS.includes(name);
}

/**
 * Returns the log options to store in a container's configuration. Nothing is stored if the options only control how
 * much of the log is retained.
 */
export function storedLogOptions(
  driver: string,
  options: Readonly<Record<string, string>>,
): { logOptions?: Readonly<Record<string, string>> } {
  const isNeeded =
    isCachedLog(driver) || Object.keys(options).some((name) => !isRetentionLogOption(name));
  return isNeeded ? { logOptions: options } : {};
}

/**
 * Validates a container's log options after they were merged with the daemon's defaults. Throws ShoalError
 * `invalid-argument`.
 */
export function checkMergedLogOptions(
  driver: string,
  options: Readonly<Record<string, string>>,
): void {
  if (!isHttpLogDriver(driver)) return;
  const problem = missingHttpLogOption(driver, options) ?? httpLogOptionError(options);
  if (problem !== undefined) throw new ShoalError('invalid-argument', problem);
}

/** Reports whether an option controls log retention. */
export function isRetentionLogOption(name: string): boolean {
  return name === SIZE_OPTION || name === COUNT_OPTION;
}

/**
 * Validates a log driver and its options. `field` prefixes the error message. Throws ShoalError `unimplemented` for an
 * unsupported driver and `invalid-argument` for an invalid option. Unknown `json-file` options are accepted and have no
 * effect.
 */
export function checkLogDriver(field: string, driver: LogDriver | undefined): void {
  const { name = '', options = {} } = driver ?? {};
  if (name !== '' && !isLogDriver(name) && !isLogPlugin(name)) {
    throw new ShoalError(
      'unimplemented',
      `${field}: log driver ${JSON.stringify(name)} is not supported yet: use ${LOG_DRIVERS.slice(0, -1).join(', ')} or ${LOG_DRIVERS.at(-1)}`,
    );
  }
  const refuse = (message: string) => new ShoalError('invalid-argument', `${field}: ${message}`);
  if (isForwarding(name)) {
    const problem = logOptionError(name, options);
    if (problem !== undefined) throw refuse(problem);
  }
  if (name === 'none') return;
  const modeProblem = logModeError(options);
  if (modeProblem !== undefined) throw refuse(modeProblem);
  if (isLogPlugin(name)) return; // A plugin validates its own options.
  if (options.compress !== undefined && !/^(true|false)$/.test(options.compress)) {
    throw refuse(`invalid value for compress: "${options.compress}": use true or false`);
  }
  if (name !== 'local') return;
  for (const [option, value] of Object.entries(options)) {
    if (!KNOWN_OPTIONS.includes(option)) {
      throw refuse(`unknown log opt '${option}' for log driver local`);
    }
    if (isRetentionLogOption(option) && logNumber(option, value) === undefined) {
      const example = option === SIZE_OPTION ? '10m' : '3';
      throw refuse(
        `invalid value for ${option}: ${JSON.stringify(value)}: use for example ${example}`,
      );
    }
  }
}
