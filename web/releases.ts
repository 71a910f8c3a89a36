import type { Level } from '../shared/dashboard/tasks.ts';
import type { ReleaseJson } from '../shared/docker/api/release.ts';
import { warningsIn } from '../shared/project/verdict/text.ts';

const LEVELS: Readonly<Record<ReleaseJson['State'], Level>> = {
  deploying: 'busy',
  paused: 'bad',
  deployed: 'ok',
  failed: 'bad',
  cancelled: 'off',
  superseded: 'off',
};

/** Returns the level of a release's status dot. A release is `ok` only if its verdict has no warning. */
export function releaseLevel({ State, Verdict }: ReleaseJson): Level {
  const warnings = State === 'deployed' ? warningsIn(Verdict) : [];
  if (warnings.length === 0) return LEVELS[State];
  return warnings.every(({ Result }) => Result === 'unchecked') ? 'off' : 'bad';
}
