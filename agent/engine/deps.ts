import type { Caller } from '../../shared/access/caller.ts';
import type { Clock } from '../../shared/clock.ts';
import type { Metric } from '../../shared/gen/shoal/v1/control.ts';
import type { Log } from '../../shared/log.ts';
import type { NamedHostRoutes } from '../../shared/model/host-routes.ts';
import type { Random } from '../../shared/random.ts';
import type { People } from '../access/people.ts';
import type { Contexts } from '../build/context/types.ts';
import type { Builder } from '../build/types.ts';
import type { HealthBook } from '../container/health-book.ts';
import type { VolumeClaims } from '../container/volume-claims.ts';
import type { DiskMonitor } from '../disk/monitor.ts';
import type { HostCheck } from '../doctor/types.ts';
import type { EventBus } from '../events/events.ts';
import type { ContainerFiles } from '../files/container-files.ts';
import type { Images } from '../image/types.ts';
import type { HostNetworks } from '../network/bridge/types.ts';
import type { PortLink, Runtime } from '../runtime/types.ts';
import type { ImagePackages } from '../sbom/io/image-packages.ts';
import type { StandaloneContainers } from '../standalone/containers.ts';
import type { Lifecycle } from '../standalone/lifecycle.ts';
import type { ImageTrust } from '../trust/image-trust.ts';
import type { VolumeArchives } from '../volume/io/volume-archives.ts';
import type { Volumes } from '../volume/types.ts';
import type { SessionInputs } from './buildkit/session-inputs.ts';
import type { Sessions } from './buildkit/sessions.ts';
import type { ControlAccess } from './control-access.ts';
import type { HostFacts, Membership, ProcessTable } from './types.ts';

/** Everything the Engine API shows or changes. */
export type EngineDeps = Readonly<{
  membership: Membership;
  access: ControlAccess;
  /** Users of the cluster. Throws ShoalError `unavailable` where this host is no manager. */
  people: (caller: Caller) => People;
  images: Images;
  /** What is installed in them. */
  packages: Pick<ImagePackages, 'document'>;
  /** Their signatures. */
  trust: ImageTrust;
  runtime: Runtime;
  /** Throws ShoalError `failed-precondition` when nothing listens on the port in the process's network. */
  linkToPort: (pid: number, port: number) => Promise<PortLink>;
  /** Makes and removes containers. */
  standalone: StandaloneContainers;
  /** Starts and stops them. */
  lifecycle: Lifecycle;
  volumes: Volumes;
  volumeArchives: Pick<VolumeArchives, 'pack' | 'restore' | 'state'>;
  volumeClaims: VolumeClaims;
  files: ContainerFiles;
  /** Of this host alone, whether or not it is in a cluster. */
  networks: HostNetworks;
  /** Of the containers here that have a health check. */
  health: Pick<HealthBook, 'of'>;
  /** Makes images; undefined where that is not possible. */
  builder?: Builder;
  contexts: Contexts;
  events: EventBus;
  disk: DiskMonitor;
  host: HostFacts;
  processes: ProcessTable;
  /** What this program itself takes. */
  ownMetrics: () => readonly Metric[];
  /** Returns the names of the devices that this host's CDI files describe. */
  cdiDevices: () => readonly string[];
  /** That clients have opened for their builds. */
  sessions: Sessions;
  hostRoutes: () => Promise<NamedHostRoutes>;
  /** Looks at this host for what is wrong with it. */
  examine: (signal: AbortSignal) => Promise<HostCheck>;
  /** What builds take from them. */
  sessionInputs: SessionInputs;
  clock: Clock;
  random: Random;
  log: Log;
}>;
