// Runs a manager's services on real listeners, with mutual TLS on loopback and a Unix socket. The store is real, and
// consensus is an in-memory group of one.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import { AuditLog } from '../../manager/api/audit/audit-log.ts';
import { Control } from '../../manager/api/control/control.ts';
import { localRoots } from '../../manager/nodes/ca/io/roots.ts';
import { type LeaderPorts, leaderLoops } from '../../manager/server/leader/loops.ts';
import { createManagerServices } from '../../manager/server/rpc/io/services.ts';
import { Store } from '../../manager/store/store.ts';
import { createAction } from '../../manager/store/tables.ts';
import { StoreWriter } from '../../manager/store/writer.ts';
import { NodeRole } from '../../shared/gen/shoal/v1/objects.ts';
import { systemClock, systemRandom } from '../../shared/io/system.ts';
import { silentLog } from '../../shared/log.ts';
import { IdentityHolder } from '../../shared/pki/identity.ts';
import { type KeyAndCertificate, rootDigest } from '../../shared/pki/io/x509.ts';
import { RpcServer } from '../../shared/rpc/io/server.ts';
import { issueIdentity } from './identity.ts';
import { memoryAudit } from './memory-audit.ts';
import { clusterFixture, nodeFixture } from './objects.ts';
import { partialFake } from './partial-fake.ts';
import { InMemoryConsensus } from './store.ts';

export const JOIN_SECRETS = { workerSecret: 'w'.repeat(25), managerSecret: 'm'.repeat(25) };

/** The loops behind the RPC services. They need none of the ports to nodes and external systems. */
const RPC_LOOPS = ['releases', 'liveness', 'traffic', 'canary-analysis', 'autoscaler'];

export type StartManager = Readonly<{
  root: KeyAndCertificate;
  clusterId: string;
  nodeId: string;
  /** Also runs the leader's control loops. */
  leads?: boolean;
}>;

/** Starts a manager that is the only node of its cluster. It stops when the test ends. */
export async function startManager(
  t: Pick<ExecutionContext, 'teardown'>,
  { root, clusterId, nodeId, leads = false }: StartManager,
) {
  const store = new Store();
  const consensus = new InMemoryConsensus(store);
  const deps = { store, consensus, clock: systemClock, random: systemRandom, log: silentLog };
  const writer = new StoreWriter(deps);
  const identity = new IdentityHolder(issueIdentity(root, nodeId, 'manager', clusterId));
  const control = new Control({ ...deps, writer, rootDigest, roots: localRoots });
  const tlsKeys = async function* () {
    yield undefined;
  };
  const services = createManagerServices({
    callPlugin: () => Promise.reject(new Error('this manager has no plugins')),
    openStore: () => {
      throw new Error('this manager has no backup target');
    },
    ...deps,
    writer,
    identity,
    control,
    agentProcess: () => undefined,
    audit: new AuditLog(memoryAudit(), systemClock, silentLog),
    tlsKeys,
  });
  const mayRecover = (certificatePem: string) => services.authority.mayRecover(certificatePem);
  const server = new RpcServer({ identity, mayRecover });
  services.register(server);
  const folder = await mkdtemp(join(tmpdir(), 'shoal-manager-'));
  const socket = join(folder, 'manager.sock');
  await server.listenLocal(socket);
  const address = `127.0.0.1:${await server.listen('127.0.0.1:0')}`;
  const rootCa = {
    certificatePem: root.certificatePem,
    keyPem: root.keyPem,
    ...JOIN_SECRETS,
  };
  const node = nodeFixture({
    id: nodeId,
    spec: { role: NodeRole.MANAGER },
    managerStatus: { raftId: '1', address },
  });
  await writer.write([
    createAction('cluster', clusterFixture({ id: clusterId, rootCa })),
    createAction('node', node),
  ]);
  const stop = new AbortController();
  const loops = leaderLoops(partialFake<LeaderPorts>({ ...deps, writer, ...services.shared }))
    .filter(({ name }) => leads && RPC_LOOPS.includes(name))
    .map(({ run }) => run(stop.signal));
  const running = [services.run(stop.signal), ...loops];
  t.teardown(async () => {
    stop.abort();
    await Promise.all(running);
    await server.close(200);
    await rm(folder, { recursive: true });
  });
  return { store, writer, consensus, services, address, socket, identity };
}
