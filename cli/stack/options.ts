import type { ReleaseRequest } from '../../shared/project/steps/release.ts';
import type { BuildPlace } from '../build/build-options.ts';
import type { WatchOptions } from '../service/io/service-watch.ts';
import type { Consent } from './ask/review.ts';
import type { FollowOptions } from './release/follow.ts';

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
  }>;
