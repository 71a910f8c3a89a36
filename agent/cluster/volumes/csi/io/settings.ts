import type { Clock } from '../../../../../shared/clock.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import type { Runtime } from '../../../../containers/runtime/types.ts';
import type { HostPaths } from '../../../../settings/paths.ts';

export type CsiSettings = Readonly<{
  paths: Pick<HostPaths, 'csiRun' | 'csiState' | 'watchdogProgram'>;
  /** The path of a watchdog device, or '' for none. */
  watchdogDevice: string;
  runtime: Pick<Runtime, 'list' | 'get' | 'kill' | 'unpause'>;
  identity: IdentitySource;
  managers(): readonly string[];
  clock: Clock;
  log: Log;
}>;
