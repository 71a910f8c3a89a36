import type { NetworkJson } from '../../docker/api/engine.ts';
import { ALLOW_FROM_LABEL } from '../../labels/names.ts';
import type { NetworkBody } from '../compose/stack.ts';

type Settings = Pick<NetworkJson, 'Internal' | 'EnableIPv6' | 'Options' | 'Labels'>;

/** The settings that decide who can reach a network or read its traffic. */
const SETTINGS: Readonly<Record<string, (network: Settings) => unknown>> = {
  internal: ({ Internal }) => Internal === true,
  enable_ipv6: ({ EnableIPv6 }) => EnableIPv6 === true,
  encrypted: ({ Options }) => Options?.encrypted !== undefined,
  [ALLOW_FROM_LABEL]: ({ Labels }) => Labels?.[ALLOW_FROM_LABEL],
};

/** Returns a warning for each existing network whose settings differ from the file's, because a deployment keeps it. */
export function existingNetworkNotes(
  wanted: readonly (Settings & Pick<NetworkBody, 'Name'>)[],
  existing: readonly (Settings & Pick<NetworkJson, 'Name'>)[],
): string[] {
  return wanted.flatMap((network) => {
    const live = existing.find(({ Name }) => Name === network.Name);
    const differing = Object.entries(SETTINGS).flatMap(([name, read]) =>
      live === undefined || read(live) === read(network) ? [] : name,
    );
    if (differing.length === 0) return [];
    return `network ${network.Name} exists, so the change of ${differing.join(' and ')} is not applied: rename the network in the file to get a new one`;
  });
}
