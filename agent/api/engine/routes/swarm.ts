import type { NodeAvailability } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  exact,
  flag,
  struct,
  text,
  textMap,
  texts,
  uint32,
} from '../../../../shared/json/codec.ts';
import { formatUnlockKey } from '../../../../shared/pki/unlock-key.ts';
import { receivedText } from '../../../../shared/text/decode.ts';
import {
  type Call,
  empty,
  errorResponse,
  HttpError,
  isTrue,
  json,
  type Reply,
} from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { clusterSpec, suppliedRootOf, suppliedRootOfInit, swarmJson } from '../json/cluster.ts';
import { availability } from '../json/node.ts';
import type { InitRequest, JoinRequest, ReaddressRequest } from '../types.ts';
import { versionOf } from './common.ts';

type Deps = Pick<EngineDeps, 'access' | 'membership'>;

const DEFAULT_LISTEN_ADDRESS = '0.0.0.0:2377';

const initRequest = struct<InitRequest>({
  listenAddress: ['ListenAddr', text],
  advertiseAddress: ['AdvertiseAddr', text],
  dataPathAddress: ['DataPathAddr', text],
  dataPathPort: ['DataPathPort', uint32],
  defaultAddressPools: ['DefaultAddrPool', texts],
  subnetSize: ['SubnetSize', uint32],
  forceNewCluster: ['ForceNewCluster', flag],
  availability: ['Availability', availability as Codec<NodeAvailability>],
  spec: ['Spec', clusterSpec],
  autoLock: ['AutoLockManagers', flag],
});

const joinRequest = struct<JoinRequest>({
  remoteAddresses: ['RemoteAddrs', texts],
  joinToken: ['JoinToken', text],
  listenAddress: ['ListenAddr', text],
  advertiseAddress: ['AdvertiseAddr', text],
  dataPathAddress: ['DataPathAddr', text],
  availability: ['Availability', availability],
});

export const readdressRequest = exact<ReaddressRequest>({
  advertiseAddress: ['AdvertiseAddr', text],
  managers: ['Managers', textMap],
});

const unlockRequest = struct<{ key: string }>({ key: ['UnlockKey', text] });

export function swarmRoutes(deps: Deps): Route[] {
  return [
    ['GET /swarm', (call) => inspect(deps, call)],
    ['POST /swarm/init', (call) => init(deps, call)],
    ['POST /swarm/join', (call) => join(deps, call)],
    ['POST /swarm/leave', (call) => leave(deps, call)],
    ['POST /swarm/update', (call) => update(deps, call)],
    ['GET /swarm/unlockkey', (call) => unlockKey(deps, call)],
    ['POST /swarm/unlock', (call) => unlock(deps, call)],
    ['POST /cluster/addresses', (call) => readdress(deps, call)],
  ];
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const info = await deps.access.control(call.caller).getCluster(call.signal);
  return json(swarmJson(info));
}

async function init(deps: Deps, call: Call): Promise<Reply> {
  const body = await call.json();
  const request = initRequest.decode(body, '');
  if (suppliedRootOfInit(body).certificatePem !== '') {
    throw new HttpError(
      400,
      'Spec.CAConfig.SigningCACert cannot be set at init: set it afterwards with "shoal cluster ca --rotate"',
    );
  }
  const nodeId = await asSwarm(() =>
    deps.membership.init(
      { ...request, listenAddress: request.listenAddress || DEFAULT_LISTEN_ADDRESS },
      call.signal,
    ),
  );
  return json(nodeId);
}

async function join(deps: Deps, call: Call): Promise<Reply> {
  const given = joinRequest.decode(await call.json(), '');
  const request = { ...given, joinToken: receivedText(given.joinToken, 'the join token').trim() };
  if (request.remoteAddresses.length === 0) {
    throw new HttpError(400, 'at least 1 RemoteAddr is required to join');
  }
  if (!/^SWMTKN-1-[0-9a-z]+-[0-9a-z]+$/.test(request.joinToken)) {
    throw new HttpError(400, 'invalid join token');
  }
  // Docker rejects every join of a node that is in a cluster, so only a client that asks for it gets this response.
  const isIdempotent = isTrue(call.query.get('idempotent'));
  if (isIdempotent && (await deps.membership.isInClusterOf(request.joinToken)))
    return json({ AlreadyJoined: true });
  const warning = await asSwarm(() =>
    deps.membership.join(
      { ...request, listenAddress: request.listenAddress || DEFAULT_LISTEN_ADDRESS },
      call.signal,
    ),
  );
  // Docker's response has no body and its clients ignore one, so a warning can safely be returned in the body.
  return warning === undefined ? empty() : json({ Warnings: [warning] });
}

async function leave(deps: Deps, call: Call): Promise<Reply> {
  // Continue even if the client disconnects, so that the node is not left partially in the cluster.
  const never = new AbortController().signal;
  await asSwarm(() => deps.membership.leave(isTrue(call.query.get('force')), never));
  return empty();
}

async function update(deps: Deps, call: Call): Promise<Reply> {
  const body = await call.json();
  const spec = clusterSpec.decode(body, '');
  const root = suppliedRootOf(body);
  const version = versionOf(call, 'swarm');
  await deps.access.control(call.caller).updateCluster(
    {
      version,
      spec,
      rotateWorkerToken: isTrue(call.query.get('rotateWorkerToken')),
      rotateManagerToken: isTrue(call.query.get('rotateManagerToken')),
      rotateUnlockKey: isTrue(call.query.get('rotateManagerUnlockKey')),
      rootCertificatePem: root.certificatePem,
      rootKeyPem: root.keyPem,
    },
    call.signal,
  );
  return empty();
}

/** Returns the unlock key. As in Docker, an empty key means that autolock is disabled. */
async function unlockKey(deps: Deps, call: Call): Promise<Reply> {
  const key = await deps.access.control(call.caller).unlockKey(call.signal);
  return json({ UnlockKey: key.length === 0 ? '' : formatUnlockKey(key) });
}

async function readdress({ membership }: Deps, call: Call): Promise<Reply> {
  const request = readdressRequest.decode(await call.json(), '');
  await asSwarm(() => membership.readdress(request));
  return empty();
}

async function unlock(deps: Deps, call: Call): Promise<Reply> {
  const { key } = unlockRequest.decode(await call.json(), '');
  const { localState } = deps.membership.localStatus();
  if (localState === 'inactive') throw new HttpError(503, 'This node is not part of a swarm');
  if (localState !== 'locked') throw new HttpError(409, 'swarm is not locked');
  const text = receivedText(key, 'the unlock key');
  // Continue even if the client disconnects, so that the node is not left partially unlocked.
  await asSwarm(() => deps.membership.unlock(text, new AbortController().signal));
  return empty();
}

/**
 * Passes membership errors on with their message unchanged. The swarm endpoints report a state conflict as 503 instead
 * of 409.
 */
async function asSwarm<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const { status, message } = errorResponse(error);
    throw new HttpError(status === 409 ? 503 : status, message, { cause: error });
  }
}
