import type { InfoJson } from '../../../shared/docker/api/engine.ts';
import type { ClusterJson, NodeJson } from '../../../shared/docker/api/swarm.ts';
import { initialSpec } from '../../../shared/docker/api/swarm.ts';
import { SSH_ADDRESS_LABEL } from '../../../shared/labels/names.ts';
import type { RangeSettings } from '../../../shared/model/network/address-ranges.ts';
import { type ClusterTie, identityOfInfo, isForeign } from '../../engine/cluster-tie.ts';
import {
  readContext,
  useContext,
  validateContextName,
  writeContext,
} from '../../engine/io/contexts.ts';
import { type SshTarget, sshAddress } from '../../engine/io/ssh.ts';
import { OUTAGE_MS } from '../../follow/io/follow.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { printLine, warn } from '../../output/io/output.ts';
import { adoptionProblem, rangesOf } from '../adoption.ts';
import { type Facts, isMember } from '../facts.ts';
import { NO_PEERS } from '../health.ts';
import { nodePorts } from '../ports.ts';
import { install, needsPackage, type SetupOptions } from './install.ts';
import { apiOf, examine, updateNode } from './nodes.ts';
import { preparePackages } from './packages.ts';
import { withCheckedServers } from './preflight.ts';
import { prepareNew, reportSupport } from './prepare.ts';
import { callApi, nameOf, report, type Server, step } from './server.ts';
import { sharedAddress, updateContext, warnAboutOtherContexts } from './stored-addresses.ts';

const ACME_PATH = '/cluster/ingress/acme';

export type AcmeRequest = Readonly<{ Directory: string; Email: string; CARoot: string }>;

export type InitOptions = SetupOptions &
  Readonly<{
    name: string | undefined;
    hasMesh: boolean;
    ranges: RangeSettings;
    acme: AcmeRequest | undefined;
  }>;

/** Creates a cluster on a server, and makes it the current context. Continues the work of an interrupted call. */
export async function initCluster(target: SshTarget, options: InitOptions): Promise<void> {
  const address = sshAddress(target);
  const name = options.name ?? `shoal-${nameOf(target).replace(/[^\w.+-]/g, '-')}`;
  validateContextName(name);
  const { managers: listed, tie } = readContext(name) ?? {};
  const isListed = listed?.includes(address) === true;
  if (listed !== undefined && !isListed && options.name !== undefined) {
    throw new Error(`context "${name}" exists and does not list ${address}: choose another --name`);
  }
  const preflight = {
    ...options,
    isManager: true,
    ports: nodePorts(true, options.hasMesh),
    managers: [],
    hostnames: [],
    // Before the context is saved, the cluster of an interrupted call has only this node.
    isOwn: ({ membership }: Facts) =>
      membership?.ControlAvailable === true && (isListed || membership.Nodes === 1),
  };
  await withCheckedServers([target], preflight, async ([server]) => {
    if (server === undefined) throw new Error(`cannot connect to ${address}`);
    const isNew = !isMember(server.facts);
    if (listed?.some((other) => other !== address) && (isNew || !isListed)) {
      throw new Error(
        `context "${name}" lists the managers of another cluster: choose another --name`,
      );
    }
    if (!isNew && tie !== undefined) await checkCluster(server, name, tie);
    if (!isNew) await checkAdoption(server, options);
    else warnAboutOtherContexts(server, name);
    const packageOf = await preparePackages([server].filter(needsPackage), options.packages);
    await install(server, packageOf, options.hasMesh);
    const isPrepared = isNew && (await prepareNew(server, options.disk));
    if (isNew) {
      // A repeated command must not take the new cluster for another one.
      await updateContext(name, ({ managers }) => ({ managers, tie: undefined }));
      await createCluster(server, options);
    } else report(server, 'the cluster already exists');
    const info = await callApi<InfoJson>(server, '/info');
    const { Swarm } = info;
    const label = await sharedAddress(server);
    await updateNode(apiOf(server), Swarm.NodeID, (spec) => ({
      ...spec,
      Labels: { ...spec.Labels, [SSH_ADDRESS_LABEL]: label },
    }));
    await writeContext(name, listed ?? [address]);
    if (listed === undefined || listed.length === 1) await tieContext(name, address, info);
    await useContext(name);
    if (options.acme !== undefined) await enableAcme(server, options.acme);
    const problem = await examine(server, NO_PEERS);
    if (isPrepared) await reportSupport(apiOf(server), server, Swarm.NodeID);
    printLine(
      `${nameOf(target)} is a manager of the cluster. The current context of shoal is "${name}".`,
    );
    for (const variable of ['DOCKER_HOST', 'DOCKER_CONTEXT'].filter((one) => process.env[one])) {
      warn(`${variable} overrides the current context: unset it to use the new cluster`);
    }
    if (problem !== undefined) throw new Error(problem);
  });
}

/** Sends an idempotent request, and repeats it during an outage. A new manager on a small server can be slow to respond. */
function callManager<T>(server: Server, path: string, body?: unknown): Promise<T> {
  return repeat(() => callApi<T>(server, path, body), { outageMs: OUTAGE_MS });
}

async function checkCluster(server: Server, context: string, tie: ClusterTie): Promise<void> {
  if (!isForeign(tie, identityOfInfo(await callApi<InfoJson>(server, '/info')))) return;
  throw new Error(
    `context "${context}" is for cluster ${tie.cluster}, but ${nameOf(server.target)} belongs to another cluster: choose another --name, or run "shoal context rm ${context}"`,
  );
}

/** Ties a context whose only address is `address` to the cluster of that manager. */
async function tieContext(name: string, address: string, info: InfoJson): Promise<void> {
  const { cluster, nodeId } = identityOfInfo(info);
  if (cluster === '') return;
  const servers = [{ address, nodeId, advertised: info.Swarm.NodeAddr }];
  await updateContext(name, ({ managers, tie }) => ({
    managers,
    tie: tie?.cluster === cluster ? tie : { cluster, managerIds: [nodeId], servers },
  }));
}

async function checkAdoption(server: Server, { hasMesh, ranges }: InitOptions): Promise<void> {
  const swarm = await callManager<ClusterJson>(server, '/swarm');
  const node = await callManager<NodeJson>(server, `/nodes/${server.facts.membership?.NodeID}`);
  const services = await callManager<readonly unknown[]>(server, '/services');
  const cluster = {
    isProvisioned: node.Spec.Labels?.[SSH_ADDRESS_LABEL] !== undefined,
    hasServices: services.length > 0,
    hasMesh: swarm.Spec.Mesh?.Enabled === true,
    ranges: rangesOf(swarm),
  };
  const problem = adoptionProblem(cluster, hasMesh, ranges);
  if (problem !== undefined)
    throw new Error(`${nameOf(server.target)} was not changed, because ${problem}`);
}

async function createCluster(server: Server, { hasMesh, ranges }: InitOptions): Promise<void> {
  await step(server, `creating the cluster at ${server.advertise}`, () =>
    callApi(server, '/swarm/init', {
      AdvertiseAddr: server.advertise,
      ...initialSpec(hasMesh, ranges),
    }),
  );
}

/** Enables ACME, unless it is already enabled. */
export async function enableAcme(server: Server, request: AcmeRequest): Promise<void> {
  const { Directory, Email } = await callManager<AcmeRequest>(server, ACME_PATH);
  if (Directory !== '') {
    report(
      server,
      `ACME is already enabled for ${Email}. To change it, run "shoal cert acme enable"`,
    );
    return;
  }
  const { TermsOfService } = await step(server, 'enabling ACME', () =>
    callManager<{ TermsOfService: string }>(server, ACME_PATH, { ...request, AcceptTerms: true }),
  );
  if (TermsOfService) report(server, `accepted the terms of service at ${TermsOfService}`);
}
