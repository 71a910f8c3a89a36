import { mkdirSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { Limiter } from '../../../../shared/async/limiter.ts';
import type { Clock } from '../../../../shared/clock.ts';
import type { Log } from '../../../../shared/log.ts';
import { lruCache } from '../../../../shared/lru-cache.ts';
import type { ProxySettings } from '../../../../shared/model/network/http-proxy.ts';
import type { Random } from '../../../../shared/random.ts';
import { StoppedRoots } from '../../../containers/runtime/mounts/io/container-root.ts';
import type { OciRuntimeName } from '../../../containers/runtime/options.ts';
import type { ApparmorHost } from '../../../containers/runtime/security/io/confinement.ts';
import type { ContainerdClient } from '../../../host/containerd/io/containerd.ts';
import type { FreeSpace } from '../../../host/disk/free-space.ts';
import { FileTool } from '../../../host/file-tool/io/file-tool.ts';
import type { ContainerdImages } from '../../../image/images.ts';
import { ContentStore } from '../../../image/io/content.ts';
import { hostArchitecture } from '../../../image/io/host.ts';
import { toOci } from '../../../image/manifest.ts';
import type { ImageGate } from '../../../image/trust/types.ts';
import type { HostNetworks } from '../../../network/bridge/types.ts';
import { EngineBuilder } from '../builder.ts';
import type { BuiltIndexDeps } from '../built-index.ts';
import { StepCache } from '../step-cache.ts';
import { BuildMarker } from './build-marker.ts';
import { BuildSteps } from './build-steps.ts';
import { CacheFiles } from './cache-files.ts';
import { CacheMounts } from './cache-mounts.ts';
import { ImageLayers } from './image-layers.ts';
import { LayerFiles } from './layer-files.ts';
import { RemoteSources } from './remote-files.ts';
import { BuildSnapshots } from './snapshots.ts';
import { StepMounter } from './step-mounts.ts';
import { StepRuntime, type StepRuntimeOptions } from './step-runtime.ts';

export type BuilderOptions = Readonly<{
  client: ContainerdClient;
  images: ContainerdImages;
  packages: BuiltIndexDeps['packages'];
  gate: ImageGate;
  networks: Pick<HostNetworks, 'attach' | 'detach'>;
  /** On-disk directory for the exclusive use of the builder. */
  stateDir: string;
  /** Directory on a tmpfs for the exclusive use of the builder. */
  runDir: string;
  toolPath: string;
  loggerPath: string;
  ociRuntime?: OciRuntimeName;
  cgroupParent: () => string;
  apparmor?: ApparmorHost;
  hostGateway: string;
  proxies: ProxySettings;
  defaults: StepRuntimeOptions['defaults'];
  /** Must match the snapshotter of the image store. Defaults to `overlayfs`. */
  snapshotter?: string;
  space: FreeSpace;
  clock: Clock;
  random: Random;
  log: Log;
}>;

const STEPS_PER_CORE = 2;
const MAX_CONFIGS = 16;

/** Assembles a builder. The builder does no work until it is first used. */
export function openBuilder(options: BuilderOptions): EngineBuilder {
  const { client, stateDir, runDir, snapshotter = 'overlayfs', space, clock, random } = options;
  for (const directory of [stateDir, runDir])
    mkdirSync(directory, { recursive: true, mode: 0o711 });
  const content = new ContentStore(client);
  const snapshots = new BuildSnapshots(client, snapshotter);
  const cache = new StepCache(
    new CacheFiles(join(stateDir, 'results'), options.log),
    snapshots,
    clock,
  );
  const tool = new FileTool(options.toolPath);
  const files = new LayerFiles(tool, join(runDir, 'mounts'));
  const layers = new ImageLayers({ client, content, snapshots, files, cache });
  const directories = new CacheMounts(join(stateDir, 'folders'), cache);
  const runtime = new StepRuntime({ ...options, runDir, stateDir });
  const mounter = new StepMounter(directories, files, join(stateDir, 'written'));
  const remote = new RemoteSources(join(stateDir, 'remote'), options.images, options.proxies);
  return new EngineBuilder({
    ...options,
    steps: new BuildSteps({
      snapshots,
      cache,
      files,
      layers,
      runtime,
      mounts: mounter,
      remote,
      whileSpaceIsFree: async (signal, work) =>
        space.watch(await content.directory(), 'the build', signal, work),
      folder: join(stateDir, 'texts'),
      random,
    }),
    layers,
    roots: new StoppedRoots(join(runDir, 'roots'), tool),
    remote,
    runtime,
    mark: new BuildMarker(join(stateDir, 'building')),
    snapshots,
    cache,
    folders: directories,
    content,
    configs: lruCache(MAX_CONFIGS),
    platform: { os: 'linux', architecture: toOci(hostArchitecture()) },
    limiter: new Limiter(STEPS_PER_CORE * availableParallelism()),
    diskFreeBytes: () => space.of(stateDir).freeBytes,
    mostBytes: () => space.limitBytes('build-cache', stateDir),
  });
}
