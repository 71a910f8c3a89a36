// Reads the daemon's settings and locks its directories. The other subsystems receive the settings as a plain value.

import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import { consoleLog } from '../../shared/io/console-log.ts';
import { LIB_DIRECTORY } from '../../shared/io/lib-directory.ts';
import type { Log } from '../../shared/log.ts';
import { proxiesOfEnvironment } from '../../shared/model/network/http-proxy.ts';
import { withLogLimit } from '../containers/common/task-defaults.ts';
import { diskSpace } from '../host/disk/io/disk-space.ts';
import { limitBytes } from '../host/disk/limits.ts';
import { checkHostFormat, recordFormatIfNew } from '../host/migration/io/migrate.ts';
import { Lifetime } from '../host/process/lifetime.ts';
import { type AgentFlags, agentFlags, overridingFlags } from './flags.ts';
import { lockDirectories } from './io/directory-locks.ts';
import { readHostConfig } from './io/host-config-file.ts';
import { preflight } from './io/preflight.ts';
import { type HostPaths, hostPaths } from './paths.ts';
import type { RawFlags } from './raw-flags.ts';

export type DaemonContext = Readonly<{
  flags: AgentFlags;
  paths: HostPaths;
  lifetime: Lifetime;
  log: Log;
}>;

/**
 * Reads the settings, checks that this host can run shoald and read its data, and locks the state and run directories until `lifetime` is
 * disposed. The command line takes precedence over the configuration file, and the file over the environment.
 */
export async function openSettings(values: RawFlags): Promise<DaemonContext> {
  const named = values['config-file'];
  const { path, ...config } = await readHostConfig(typeof named === 'string' ? named : undefined);
  const defaults = {
    hostname: hostname(),
    proxies: proxiesOfEnvironment(process.env),
    certificatesDir:
      process.env.DOCKER_CERT_PATH || process.env.DOCKER_CONFIG || join(homedir(), '.docker'),
  };
  const flags = agentFlags(values, defaults, config, path);
  await checkHostFormat(flags);
  await preflight(flags);
  const unlock = lockDirectories([flags.stateDir, flags.runDir]);
  const log = consoleLog(flags.logLevel);
  const lifetime = new Lifetime(log);
  lifetime.defer(unlock);
  await recordFormatIfNew(flags.stateDir, log);
  if (path !== '') log.info('loaded the configuration file', { path });
  if (config.ignored.length > 0) {
    const keys = config.ignored.join(', ');
    log.warn('ignoring configuration keys that have no effect in Shoal', { path, keys });
  }
  for (const override of overridingFlags(values, config)) {
    log.warn('a command-line flag overrides the configuration file', { path, ...override });
  }
  const logBytes = limitBytes('container-log', diskSpace(flags.stateDir).totalBytes);
  const taskDefaults = withLogLimit(flags.taskDefaults, logBytes);
  return {
    flags: { ...flags, taskDefaults },
    paths: hostPaths(flags, LIB_DIRECTORY),
    lifetime,
    log,
  };
}
