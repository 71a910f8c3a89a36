// Finds out what the daemon's host is part of, and makes it the first manager of the restored cluster.

import type { InfoJson } from '../../../../shared/docker/api/engine.ts';
import { clusterIdentity } from '../../../../shared/docker/api/identity.ts';
import type { RecoveryJson } from '../../../../shared/docker/api/recovery.ts';
import type { NodeJson } from '../../../../shared/docker/api/swarm.ts';
import { splitHostPort } from '../../../../shared/model/network/host-port.ts';
import { rootDigest } from '../../../../shared/pki/io/x509.ts';
import { formatJoinToken } from '../../../../shared/pki/join-token.ts';
import { CONTROL_PORT, type RecoveryStart } from '../../../../shared/process/manager-start.ts';
import { UsageError } from '../../../command-line/arguments.ts';
import { type Engine, EngineError } from '../../../engine/io/engine.ts';
import { repeat } from '../../../follow/io/repeat.ts';
import { transfer } from '../../../follow/io/transfer.ts';
import { hostnameOf } from '../../../output/hostname.ts';
import { clusterRestore, type RestoreOptions } from '../../cluster.ts';
import type { Passphrase } from '../../passphrase-variants.ts';
import type { Host } from '../replacements.ts';
import { readyHosts } from './nodes.ts';
import { readRecovery } from './progress.ts';
import type { OpenedState } from './read-state.ts';

export type Situation =
  | Readonly<{ kind: 'alone' }>
  /** The host is a manager of an empty cluster, whose nodes become those of the restored one. */
  | Readonly<{ kind: 'empty'; hosts: readonly Host[]; address: string; nodes: readonly NodeJson[] }>
  | Readonly<{ kind: 'begun'; recovery: RecoveryJson }>;

/** Throws if a recovery cannot begin or continue on the daemon's host. */
export async function situationOf(engine: Engine): Promise<Situation> {
  const { Swarm } = await engine.get<InfoJson>('/info');
  const recovery = await readRecovery(engine).catch((error: unknown) => {
    if (!(error instanceof EngineError)) throw error;
    if (Swarm.LocalNodeState !== 'inactive') throw error;
  });
  if (recovery === undefined) return { kind: 'alone' };
  if (recovery.Backup !== '') return { kind: 'begun', recovery };
  for (const kind of ['services', 'secrets', 'configs']) {
    if ((await engine.get<unknown[]>(`/${kind}`)).length === 0) continue;
    throw new Error(
      `this host is part of a cluster that has ${kind}: a recovery needs new hosts, or a new cluster that is still empty`,
    );
  }
  const nodes = await engine.get<NodeJson[]>('/nodes');
  const absent = nodes.find(({ Status }) => Status.State !== 'ready');
  if (absent !== undefined) {
    throw new Error(
      `node ${hostnameOf(absent)} is not ready: start it, or remove it with "shoal node rm --force"`,
    );
  }
  const address = nodes.find(({ ID }) => ID === Swarm.NodeID)?.ManagerStatus?.Addr ?? '';
  return { kind: 'empty', hosts: readyHosts(nodes, Swarm.NodeID), address, nodes };
}

/** Restores the cluster with all of its services held. The other nodes of an empty cluster then switch to it. */
export async function beginRecovery(
  engine: Engine,
  situation: Exclude<Situation, { kind: 'begun' }>,
  { state, file }: OpenedState,
  passphrase: Passphrase,
  options: RestoreOptions & Readonly<{ recovery: RecoveryStart }>,
): Promise<void> {
  const { certificatePem = '', keyPem = '', workerSecret = '' } = state.cluster?.rootCa ?? {};
  if (keyPem === '' && options.caKeyPem === undefined)
    throw new UsageError('the cluster has an external CA: pass the key of its root with --ca-key');
  let addresses = {};
  if (situation.kind === 'empty') {
    const { address } = situation;
    const JoinToken = formatJoinToken({
      rootDigest: rootDigest(certificatePem),
      secret: workerSecret,
    });
    await engine.post('/cluster/handover', { RemoteAddr: address, JoinToken });
    await repeat(async (isRetry) => {
      if (!isRetry || !(await isAlone(engine))) await engine.post('/swarm/leave?force=1');
    });
    const { host, port } = splitHostPort(address, CONTROL_PORT);
    const listenAddress = `${host.includes(':') ? '[::]' : '0.0.0.0'}:${port}`;
    addresses = { advertiseAddress: address, listenAddress };
  }
  // The host is in no cluster now. If the response is lost, the next request must not be refused for the new identity.
  const restored = clusterIdentity(state.cluster?.id ?? '', options.drill);
  if (engine.tie !== undefined && engine.tie.cluster !== restored) await engine.adoptCluster();
  const secret = async () => passphrase;
  await transfer({
    subject: 'the restored cluster',
    send: () => clusterRestore(engine, file, secret, { ...options, ...addresses }, () => undefined),
    hasArrived: async () =>
      !(await isAlone(engine)) && (await readRecovery(engine)).Backup === options.recovery.backup,
  });
}

async function isAlone(engine: Engine): Promise<boolean> {
  return (await engine.get<InfoJson>('/info')).Swarm.LocalNodeState === 'inactive';
}
