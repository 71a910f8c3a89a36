import type { Network } from '../../../../shared/gen/shoal/v1/objects.ts';
import { ambiguousError, findNetwork as findAmong } from '../../../network/bridge/definitions.ts';
import type { HostNetwork } from '../../../network/bridge/types.ts';
import { type Call, HttpError } from '../../http/http.ts';
import type { EngineDeps } from '../deps.ts';
import { usesHosts } from '../permissions.ts';
import type { ControlClient } from '../types.ts';

type Deps = Pick<EngineDeps, 'access' | 'membership' | 'networks'>;

export type FoundNetwork =
  | Readonly<{ kind: 'host'; network: HostNetwork }>
  /** `control` is undefined on a worker, which sees only the networks that it uses. */
  | Readonly<{ kind: 'overlay'; network: Network; control: ControlClient | undefined }>;

/** Returns all cluster networks on a manager. On a worker, returns the networks that its tasks and containers use. */
export async function clusterNetworks(
  deps: Deps,
  call: Pick<Call, 'caller' | 'reads' | 'signal'>,
): Promise<readonly Network[]> {
  const control = deps.access.controlIfManager(call.caller, call.reads);
  if (control === undefined) return knownHere(deps, call);
  return (await control.list('network', {}, call.signal)).objects;
}

/**
 * Returns the cluster networks that this host uses. The read does not go through a manager that could authorize it, so
 * the caller needs permission to use hosts.
 */
function knownHere({ membership }: Deps, { caller }: Pick<Call, 'caller'>) {
  return usesHosts(caller) ? membership.networks() : [];
}

/** Finds a host-local or cluster network by full id or name, or else by unique id prefix. */
export async function findNetwork(
  deps: Deps,
  wanted: string,
  scope: string,
  call: Pick<Call, 'caller' | 'reads' | 'signal'>,
): Promise<FoundNetwork> {
  // In the `swarm` scope, only the local networks `host` and `bridge` exist. `none` is for standalone containers only.
  const isOwn = (name: string) =>
    ['', 'local'].includes(scope) || (scope === 'swarm' && ['bridge', 'host'].includes(name));
  const own = deps.networks.list().filter(({ name }) => isOwn(name));
  const exact = own.find(({ id, name }) => id === wanted || name === wanted);
  if (exact !== undefined) return { kind: 'host', network: exact };
  const isClusters = ['', 'swarm'].includes(scope);
  const control = isClusters ? deps.access.controlIfManager(call.caller, call.reads) : undefined;
  const overlay = await (control === undefined
    ? isClusters && findKnown(knownHere(deps, call), wanted)
    : control.get('network', wanted, call.signal).catch((error: unknown) => {
        if (error instanceof HttpError && error.status === 404) return undefined;
        throw error;
      }));
  const isWhole = overlay && (overlay.id === wanted || overlay.spec?.name === wanted);
  const partial = isWhole ? undefined : findAmong(own, wanted);
  if (partial !== undefined && overlay) throw ambiguousError(wanted, 2);
  if (partial !== undefined) return { kind: 'host', network: partial };
  if (!overlay) throw notFound(wanted);
  return { kind: 'overlay', network: overlay, control };
}

function findKnown(networks: readonly Network[], wanted: string): Network | undefined {
  const named = networks.map((network) => ({
    id: network.id,
    name: network.spec?.name ?? '',
    network,
  }));
  return findAmong(named, wanted)?.network;
}

function notFound(name: string): HttpError {
  return new HttpError(404, `network ${name} not found`);
}
