import type { Task, Ulimit } from '../../../shared/gen/shoal/v1/objects.ts';
import {
  isCachedLog,
  type LogDriverName,
  logRetention,
} from '../../../shared/model/logging/log-driver.ts';
import type { ContainerDefaults } from '../runtime/options.ts';

/** The daemon's defaults for settings that a service does not specify. */
export type TaskDefaults = Readonly<{
  nameservers: readonly string[];
  dnsSearch: readonly string[];
  dnsOptions: readonly string[];
  ulimits: readonly Readonly<Ulimit>[];
  /** The default log driver. `logOptions` applies to services that specify this driver or none. */
  logDriver: LogDriverName;
  logOptions: Readonly<Record<string, string>>;
  /** Whether to run an init process in containers that do not specify it. */
  init?: boolean;
}> &
  ContainerDefaults;

export const NO_TASK_DEFAULTS: TaskDefaults = {
  nameservers: [],
  dnsSearch: [],
  dnsOptions: [],
  ulimits: [],
  logDriver: 'json-file',
  logOptions: {},
};

/** Returns defaults with which a container's log has at most `maxBytes`, unless `log-opts` sets a size. */
export function withLogLimit(defaults: TaskDefaults, maxBytes: number): TaskDefaults {
  const { logDriver, logOptions } = defaults;
  const option = isCachedLog(logDriver) ? 'cache-max-size' : 'max-size';
  const { logMaxBytes, logMaxFiles } = logRetention(logDriver, logOptions);
  if (option in logOptions || logMaxBytes * logMaxFiles <= maxBytes) return defaults;
  const fileKib = Math.max(1, Math.floor(maxBytes / logMaxFiles / 1024));
  return { ...defaults, logOptions: { ...logOptions, [option]: `${fileKib}k` } };
}

/** Returns the task with the daemon's defaults applied. Ulimits and log options are merged by name. */
export function withTaskDefaults(task: Task, defaults: TaskDefaults): Task {
  const container = task.spec?.container;
  if (task.spec === undefined || container === undefined || defaults === NO_TASK_DEFAULTS) {
    return task;
  }
  const { nameservers = [], search = [], options = [] } = container.dns ?? {};
  const own = (given: string[], fallback: readonly string[]) =>
    given.length > 0 ? given : [...fallback];
  const dns = {
    nameservers: own(nameservers, defaults.nameservers),
    search: own(search, defaults.dnsSearch),
    options: own(options, defaults.dnsOptions),
  };
  const limited = new Set(container.ulimits.map(({ name }) => name));
  const ulimits = [
    ...container.ulimits,
    ...defaults.ulimits.filter(({ name }) => !limited.has(name)),
  ];
  const { name = '', options: logOptions = {} } = task.spec.logDriver ?? {};
  const isDefault = name === '' || name === defaults.logDriver;
  return {
    ...task,
    spec: {
      ...task.spec,
      container: { ...container, dns, ulimits, init: container.init ?? defaults.init },
      logDriver: {
        name: name || defaults.logDriver,
        options: { ...(isDefault && defaults.logOptions), ...logOptions },
      },
    },
  };
}
