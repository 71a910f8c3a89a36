import { ShoalError } from '../../../../shared/errors.ts';
import type { ClusterInfo, UpdateClusterRequest } from '../../../../shared/gen/shoal/v1/control.ts';
import {
  type Cluster,
  type ClusterSpec,
  NodeRole,
  RootCa,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  checkClusterSpec,
  completeClusterSpec,
  DEFAULT_CLUSTER_SPEC,
} from '../../../../shared/model/cluster/cluster-spec.ts';
import { formatJoinToken, newJoinSecret } from '../../../../shared/pki/join-token.ts';
import { UNLOCK_KEY_BYTES } from '../../../../shared/pki/unlock-key.ts';
import type { Random } from '../../../../shared/random.ts';
import { outOfSequence } from '../../../model/errors.ts';
import { knownRootsPem, signingRoot } from '../../../model/nodes/trust.ts';
import { checkDnsSecret } from '../../../model/routes/dns-credentials.ts';
import { checkVersionGates } from '../../../model/version-gates.ts';
import { checkDrillSpec } from '../../../model/volumes/drill.ts';
import { updateAction } from '../../../store/tables.ts';
import type { ReadView } from '../../../store/types.ts';
import { backupStatusOf } from '../backups/backup-schedule.ts';
import type { ControlDeps } from '../deps.ts';
import { checkEabSecret } from '../ingress/certificates.ts';
import { checkProxySettings } from '../ingress/routes.ts';
import { redactCluster } from '../reads/redact.ts';
import { addressStatusesFor, checkAddressUse } from './floating-addresses.ts';
import { checkMeshSwitch } from './mesh-switch.ts';
import { nextSigning } from './signing.ts';

/** Returns the redacted cluster and its join tokens. Only administrators may receive the tokens. */
export function clusterInfo({ store, consensus, clock, rootDigest }: ControlDeps): ClusterInfo {
  const cluster = requireCluster(store);
  const { certificatePem, workerSecret, managerSecret } = rootOf(cluster);
  const digest = rootDigest(certificatePem);
  const { members, leaderRaftId } = consensus.status();
  const leader = members.find(({ member }) => member.raftId === leaderRaftId);
  let managers = 0;
  for (const { spec } of store.all('node')) if (spec?.role === NodeRole.MANAGER) managers += 1;
  return {
    cluster: redactCluster(cluster),
    workerToken: formatJoinToken({ rootDigest: digest, secret: workerSecret }),
    managerToken: formatJoinToken({ rootDigest: digest, secret: managerSecret }),
    nodes: store.count('node'),
    managers,
    format: store.format,
    leaderId: leader?.member.nodeId ?? '',
    rootDigest: digest,
    signingRootDigest: rootDigest(signingRoot(rootOf(cluster)).certificatePem),
    knownRootsPem: knownRootsPem(rootOf(cluster), clock.now()),
  };
}

/**
 * Updates the cluster. A request without a spec keeps the stored spec and only performs the requested rotations.
 * Rotating a join token does not affect nodes that have already joined.
 */
export async function updateCluster(
  deps: ControlDeps,
  request: UpdateClusterRequest,
  signal?: AbortSignal,
): Promise<void> {
  const { store, writer, random, clock } = deps;
  const stored = requireCluster(store);
  if (stored.meta?.version !== request.version) throw outOfSequence();
  const before = stored.spec ?? DEFAULT_CLUSTER_SPEC;
  const spec = request.spec === undefined ? before : completeClusterSpec(request.spec, before);
  checkDrillSpec(spec);
  checkClusterSpec(spec, before);
  checkProxySettings(store, spec);
  checkEabSecret(store, spec.acme);
  checkDnsSecret(store, spec.dns);
  checkAddressUse(store, spec, before);
  const backupStatus = backupStatusOf(stored, spec, store, clock.now());
  const required = checkVersionGates(store, 'cluster', spec, before);
  checkMeshSwitch(store, spec, before);
  const root = withNewSecrets(rootOf(stored), request, random);
  const { rootCa, externalCas } = await nextSigning(deps, root, { request, before, spec });
  const unlockKey = unlockKeyOf(spec, stored.unlockKey, request.rotateUnlockKey, random);
  const cluster = {
    ...stored,
    spec: { ...spec, externalCas },
    rootCa,
    unlockKey,
    floating: addressStatusesFor(stored, spec),
    ...(backupStatus && { backupStatus }),
  };
  await writer.write([...required, updateAction('cluster', cluster)], signal);
}

/** Returns the unlock key that all managers share, or an empty buffer if autolock is disabled. */
export function unlockKeyOf(
  spec: ClusterSpec,
  before: Uint8Array,
  rotate: boolean,
  random: Random,
): Buffer {
  if (!spec.autolockManagers) return Buffer.alloc(0);
  const keepsKey = before.length > 0 && !rotate;
  return Buffer.from(keepsKey ? before : random.bytes(UNLOCK_KEY_BYTES));
}

function withNewSecrets(root: RootCa, request: UpdateClusterRequest, random: Random): RootCa {
  return {
    ...root,
    ...(request.rotateWorkerToken && { workerSecret: newJoinSecret(random) }),
    ...(request.rotateManagerToken && { managerSecret: newJoinSecret(random) }),
  };
}

function requireCluster(view: ReadView): Cluster {
  const cluster = view.cluster();
  if (cluster === undefined) {
    throw new ShoalError('unavailable', 'the cluster is not initialized yet: try again');
  }
  return cluster;
}

function rootOf(cluster: Cluster): RootCa {
  return cluster.rootCa ?? RootCa.fromPartial({});
}
