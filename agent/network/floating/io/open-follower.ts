import { access } from 'node:fs/promises';
import { AddressFollower, type FollowerDeps } from '../follower.ts';
import type { KeeperDeps } from './keeper.ts';

export function openAddressFollower(
  deps: Omit<KeeperDeps, 'confirmedMs' | 'onReport'> & Pick<FollowerDeps, 'isUnready' | 'onChange'>,
): AddressFollower {
  return new AddressFollower({
    ...deps,
    hasLeftovers: () =>
      access(deps.directory).then(
        () => true,
        () => false,
      ),
    async open(events) {
      const { AddressKeeper } = await import('./keeper.ts');
      return new AddressKeeper({ ...deps, ...events });
    },
  });
}
