import type { Level } from '../shared/dashboard/tasks.ts';
import type { ReleaseJson } from '../shared/docker/api/release.ts';

export const RELEASE_LEVELS: Readonly<Record<ReleaseJson['State'], Level>> = {
  deploying: 'busy',
  paused: 'bad',
  deployed: 'ok',
  failed: 'bad',
  cancelled: 'off',
  superseded: 'off',
};

export function stateText({ State, Modified }: ReleaseJson): string {
  return Modified.length > 0 ? `${State}, modified` : State;
}
