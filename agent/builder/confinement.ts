// Confines the builds of operators who lack the hosts permission. Such a build has an owner (`agent/image/owner.ts`), and
// can do no more than the containers of that operator's services.

import { ShoalError } from '../../shared/errors.ts';
import { decodeText } from '../../shared/text/decode.ts';
import { BuildError } from './errors.ts';
import type { Plan, Step } from './plan-types.ts';
import type { BuildRequest } from './types.ts';

const NETWORKS = ['', 'default', 'none'];
const REASON = 'requires the admin role or the "hosts" permission';

/** Throws `permission-denied` if a build with an owner has an option that gives access to the host. */
export function checkConfinedRequest({ owner, network, limits, cacheFrom }: BuildRequest): void {
  if (owner === undefined) return;
  if (!NETWORKS.includes(network)) throw denied(`building on the network "${network}"`);
  if (limits.cgroupParent) throw denied('setting the cgroup parent of a build');
  if (limits.ulimits?.length) throw denied('setting the ulimits of a build');
  if (cacheFrom.length > 0) throw denied('importing a build cache');
}

/** Returns the error for a feature that a build with an owner cannot use. */
export function denied(feature: string): ShoalError {
  return new ShoalError('permission-denied', `${feature} ${REASON}`);
}

/**
 * Returns the plan with the owner's own cache mounts. Throws a BuildError if a step would have access to the host. The
 * plan also has the steps from the ONBUILD triggers of base images.
 */
export function confinedPlan(plan: Plan, { owner, dockerfile }: BuildRequest): Plan {
  if (owner === undefined) return plan;
  const steps = plan.steps.map((step): Step => {
    const { work, firstLine, lastLine } = step;
    const feature = hostFeatureOf(work);
    if (feature !== undefined) {
      const content = decodeText(dockerfile.content);
      const source = { name: dockerfile.name, content, firstLine, lastLine };
      throw new BuildError('permission-denied', `${feature} ${REASON}`, { source });
    }
    if (work.kind !== 'run') return step;
    const mounts = work.mounts.map((mount) =>
      mount.kind === 'cache' ? { ...mount, id: `owner ${owner} ${mount.id}` } : mount,
    );
    return { ...step, work: { ...work, mounts } };
  });
  return { ...plan, steps };
}

function hostFeatureOf(work: Step['work']): string | undefined {
  if (work.kind === 'run') {
    if (work.isPrivileged) return 'RUN --security=insecure';
    return NETWORKS.includes(work.network) ? undefined : `RUN --network=${work.network}`;
  }
  // The daemon fetches these sources on the host's network, and Git would use the host's SSH keys.
  const isRemote =
    work.kind === 'copy' && work.sources.some(({ kind }) => kind === 'url' || kind === 'git');
  return isRemote ? 'ADD with a URL' : undefined;
}
