import type { Finding } from '../../shared/project/plan/findings.ts';
import type { ReleaseRequest } from '../../shared/project/steps/release.ts';
import type { BuildPlace } from '../build/build-options.ts';
import type { ServiceBuilder } from '../build/io/service-builder.ts';
import type { WatchOptions } from '../service/io/service-watch.ts';
import type { Consent } from './ask/review.ts';
import type { BuildReuse } from './build/io/build-reuse.ts';
import type { LoadedStack } from './load/load.ts';
import type { StackChange } from './plan/change.ts';
import type { FollowOptions } from './release/follow.ts';

/** The rules of a deployment from Git, which has no user to ask. */
type Unattended = Readonly<{
  /** Throws unless the builds can start. */
  beforeBuilds(loaded: LoadedStack): Promise<void>;
  /** Collects the images that the next commit can keep. */
  reuse: BuildReuse;
  /** Wraps the builder of the stack's images. */
  builder(build: ServiceBuilder, loaded: LoadedStack): ServiceBuilder;
  /** Throws unless the plan can be applied. It is called before anything but images is created. */
  review(change: StackChange, findings: readonly Finding[]): Promise<void>;
  /** Returns undefined to leave the choice to the managers. */
  isAtomic(change: StackChange): Promise<boolean | undefined>;
}>;

export type DeployOptions = FollowOptions &
  Pick<WatchOptions, 'withinMs'> &
  Pick<
    ReleaseRequest,
    | 'note'
    | 'atomic'
    | 'expiresInMs'
    | 'expiresVolumes'
    | 'allowDowntime'
    | 'allowSharedVolumes'
    | 'timeoutMs'
  > &
  Readonly<{
    consent: Consent;
    buildPlace: BuildPlace;
    /** Called when the steps are known. An interruption after this point is reported as resumable. */
    onSteps: () => void;
    unattended?: Unattended;
  }>;
