import type { Clock } from '../../../../../shared/clock.ts';
import type { PressureSettings } from '../../../../../shared/disk/pressure.ts';
import type { Log } from '../../../../../shared/log.ts';
import type { StoreSettings } from '../../../../../shared/model/volume/backing-store.ts';
import type { IdentitySource } from '../../../../../shared/pki/identity.ts';
import type { StandbyDeps } from '../standby-images.ts';
import type { ReplicationPaths } from './support.ts';

export type ReplicationDeps = Readonly<{
  nodeId: string;
  /** The address range `replication`. */
  tunnelRange: string;
  settings: StoreSettings;
  pressure?: PressureSettings | undefined;
  paths: ReplicationPaths;
  identity: IdentitySource;
  managers(): readonly string[];
  pull: StandbyDeps['pull'];
  clock: Clock;
  log: Log;
}>;
