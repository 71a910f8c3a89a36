import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { MethodDefinition } from '@grpc/grpc-js';
import { ShoalError } from '../../../../../shared/errors.ts';
import { DispatcherService } from '../../../../../shared/gen/shoal/v1/dispatcher.ts';
import { replaceFile } from '../../../../../shared/io/replace-file.ts';
import {
  clusterCredentials,
  localCredentials,
  openChannel,
  unary,
} from '../../../../../shared/rpc/io/client.ts';
import type { ContainerConfig } from '../../../../containers/runtime/types.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import { CsiVolumes } from '../csi-volumes.ts';
import type { CsiDrivers } from '../drivers.ts';
import type { MountRecord } from '../types.ts';
import { DriverMounter } from './mounter.ts';
import type { CsiSettings } from './settings.ts';
import { WatchdogProcess } from './watchdog.ts';

const REPORT_TIMEOUT_MS = 10_000;
const SIGKILL = 9;
const RECORD_SUFFIX = '.json';

/** Creates the backend for CSI volumes with the records that the previous shoald has left. */
export async function openVolumes(
  settings: CsiSettings,
  drivers: CsiDrivers,
  onChange: () => void,
): Promise<CsiVolumes> {
  const { paths, runtime, clock, log } = settings;
  await mkdir(paths.csiState, { recursive: true, mode: 0o700 });
  const records = new Map<string, MountRecord>();
  for (const name of namesIn(paths.csiState).filter((file) => file.endsWith(RECORD_SUFFIX))) {
    const text = await readFile(join(paths.csiState, name), 'utf8');
    records.set(name.slice(0, -RECORD_SUFFIX.length), JSON.parse(text));
  }
  const watchdog = new WatchdogProcess({
    directory: paths.csiRun,
    program: paths.watchdogProgram,
    device: settings.watchdogDevice,
    clock,
    log,
  });
  watchdog.adopt();
  const callManager = managerCaller(settings);
  return new CsiVolumes(
    {
      mounter: new DriverMounter(drivers),
      watchdog,
      async save(volumeId, record) {
        const path = join(paths.csiState, volumeId + RECORD_SUFFIX);
        if (record === undefined) await rm(path, { force: true });
        else await replaceFile(path, JSON.stringify(record));
      },
      containersUsing: async (target) =>
        (await runtime.list())
          .filter(({ state }) => state.status === 'running' || state.status === 'paused')
          .flatMap(({ config }) => (usesPath(config, target) ? [config.id] : [])),
      async kill(id) {
        await runtime.kill(id, SIGKILL);
        // With cgroup v1, a frozen process receives the signal only when it is thawed.
        if ((await runtime.get(id))?.state.status === 'paused') await runtime.unpause(id);
      },
      async report(report) {
        await callManager(DispatcherService.reportVolume, report, REPORT_TIMEOUT_MS);
      },
      renewLeases: (timeoutMs) => callManager(DispatcherService.renewVolumeLeases, {}, timeoutMs),
      onChange,
      clock,
      log,
    },
    records,
  );
}

function usesPath({ mounts, devices }: ContainerConfig, path: string): boolean {
  return [...mounts, ...(devices?.mappings ?? [])].some(
    (mount) => 'source' in mount && `${mount.source}/`.startsWith(`${path}/`),
  );
}

/** Returns a function that calls the managers in turn, beginning with the one that responded last. */
function managerCaller({ managers, identity }: CsiSettings) {
  let last = '';
  return async <Req, Res>(method: MethodDefinition<Req, Res>, request: Req, deadlineMs: number) => {
    let failure: unknown = new ShoalError('unavailable', 'no manager is known');
    for (const target of managers().toSorted((a, b) => Number(b === last) - Number(a === last))) {
      const isLocal = target.startsWith('unix:');
      const credentials = isLocal ? localCredentials() : clusterCredentials(identity);
      const channel = openChannel(target, credentials, { 'grpc.use_local_subchannel_pool': 1 });
      try {
        const response = await unary(channel, method, request, { deadlineMs });
        last = target;
        return response;
      } catch (error) {
        failure = error;
      } finally {
        channel.close();
      }
    }
    throw failure;
  };
}
