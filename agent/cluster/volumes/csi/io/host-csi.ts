import type { Duplex } from 'node:stream';
import { aborted } from '../../../../../shared/async/abort.ts';
import { messageOf } from '../../../../../shared/errors.ts';
import { TASK_ID_LABEL } from '../../../../../shared/labels/names.ts';
import { REPLICATED_DRIVER } from '../../../../../shared/model/volume/cluster-mounts.ts';
import { namesIn } from '../../../../host/process/io/processes.ts';
import type { BackendLoader } from '../../backend.ts';
import type { CsiVolumes } from '../csi-volumes.ts';
import { CsiDrivers } from '../drivers.ts';
import type { SlowCalls } from '../slow-calls.ts';
import { DriverTasks } from './driver-tasks.ts';
import type { CsiSettings } from './settings.ts';

/** Connects the parts of CSI on this host. The gRPC messages and the backend are loaded on first use. */
export class HostCsi {
  readonly drivers: CsiDrivers;
  readonly tasks: DriverTasks;
  readonly #settings: CsiSettings;
  #volumes: CsiVolumes | undefined;
  #slowCalls: SlowCalls | undefined;
  #onChange: (() => void) | undefined;

  constructor(settings: CsiSettings) {
    this.#settings = settings;
    this.drivers = new CsiDrivers({
      probe: async (...args) => (await import('./driver-client.ts')).probeDriver(...args),
      onChange: () => {
        this.#onChange?.();
        this.#volumes?.retry();
      },
      clock: settings.clock,
      log: settings.log,
    });
    this.tasks = new DriverTasks(settings.paths.csiRun, this.drivers);
  }

  get loader(): BackendLoader {
    return {
      handles: (driver) => driver !== REPLICATED_DRIVER,
      hasLeftovers: () => namesIn(this.#settings.paths.csiState).length > 0,
      open: async (onChange) => {
        const { openVolumes } = await import('./open-volumes.ts');
        this.#volumes = await openVolumes(this.#settings, this.drivers, onChange);
        return this.#volumes;
      },
    };
  }

  /** Finds the drivers that outlived the previous shoald. Call it before any task starts. */
  adopt(): Promise<void> {
    return this.tasks.adopt(async (taskId) =>
      (await this.#settings.runtime.list()).some(
        ({ config, state }) => config.labels[TASK_ID_LABEL] === taskId && state.status !== 'exited',
      ),
    );
  }

  /** Calls `onChange` whenever the drivers change, until the signal aborts. */
  async follow(onChange: () => void, signal: AbortSignal): Promise<void> {
    this.#onChange = onChange;
    if (this.drivers.describe().length > 0) onChange();
    await aborted(signal);
    this.#onChange = undefined;
    this.drivers.close();
  }

  /** Serves a call to a controller. The peer must already be authenticated as a manager of this cluster. */
  accept(socket: Duplex): void {
    socket.on('error', () => socket.destroy());
    const modules = Promise.all([import('./relay.ts'), import('../slow-calls.ts')]);
    modules
      .then(([{ relayCall }, { SlowCalls }]) => {
        this.#slowCalls ??= new SlowCalls(this.#settings.clock);
        return relayCall(socket, this.drivers, this.#slowCalls);
      })
      .catch((error) => {
        this.#settings.log.debug('failed to relay a CSI call', { error: messageOf(error) });
        socket.destroy();
      });
  }
}
