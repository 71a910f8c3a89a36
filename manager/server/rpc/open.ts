import { dirname, join } from 'node:path';
import { lockHolder } from '../../../shared/io/directory-lock.ts';
import { systemClock as clock, systemRandom as random } from '../../../shared/io/system.ts';
import { rootDigest } from '../../../shared/pki/io/x509.ts';
import { provide, resolve, token } from '../../../shared/process/open.ts';
import { RpcServer } from '../../../shared/rpc/io/server.ts';
import { AuditLog } from '../../api/audit/audit-log.ts';
import { auditFile } from '../../api/audit/io/audit-file.ts';
import { Control } from '../../api/control/control.ts';
import { nodeClient } from '../../integrations/outbound/io/node-get.ts';
import type { ExternalSigner } from '../../model/nodes/external-signer.ts';
import { localRoots } from '../../nodes/ca/io/roots.ts';
import { announceAddresses } from '../../nodes/members/announce.ts';
import { backupStoreOpener } from '../../operations/backups/io/open-store.ts';
import { joinAt } from '../startup/io/join.ts';
import {
  CONSENSUS,
  IDENTITY,
  LOG_LOCK,
  type ManagerContext,
  STORE,
  WRITER,
} from '../startup/open.ts';
import { createManagerServices, type ManagerServices } from './io/services.ts';

export const SERVICES = token<ManagerServices>('Services');

/** Creates the RPC services and their server. */
export function openRpc({ start, log }: ManagerContext) {
  const identity = resolve(IDENTITY);
  const store = resolve(STORE);
  const writer = resolve(WRITER);
  const consensus = resolve(CONSENSUS);
  let cfssl: Promise<ExternalSigner> | undefined;
  const external = () => {
    cfssl ??= import('../../nodes/ca/io/cfssl-signer.ts').then(
      ({ CfsslSigner }) => new CfsslSigner(identity, clock),
    );
    return cfssl;
  };
  const deps = { store, writer, consensus, clock, random, log, external };
  const control = new Control({
    ...deps,
    rootDigest,
    roots: localRoots,
    getFromNode: nodeClient(identity),
  });
  const audit = new AuditLog(auditFile(join(start.stateDir, 'audit'), log), clock, log);
  const services = createManagerServices({
    ...deps,
    identity,
    control,
    audit,
    callPlugin: async (...call) => {
      const { DOCKER_PLUGIN_DIRECTORIES, PluginClient } = await import(
        '../../../shared/plugins/io/plugin-client.ts'
      );
      return new PluginClient(DOCKER_PLUGIN_DIRECTORIES, { isSecret: true }).call(...call);
    },
    openStore: backupStoreOpener(store, clock, start.stateDir),
    proxies: start.proxies,
    agentProcess: () => lockHolder(dirname(start.socketPath)),
    tlsKeys: (signal) => resolve(LOG_LOCK).tlsKeys(signal),
  });
  provide(SERVICES, () => services);
  const mayRecover = (certificatePem: string) => services.authority.mayRecover(certificatePem);
  const server = new RpcServer({ identity, log, mayRecover });
  services.register(server);

  return {
    services,
    /** Reports this manager's addresses to the cluster if the Raft membership has other ones. */
    announce: (signal: AbortSignal) =>
      announceAddresses(
        {
          consensus,
          nodeId: start.nodeId,
          address: start.advertiseAddress,
          raftAddress: start.raftAdvertiseAddress,
          remotes: start.mode.kind === 'run' ? start.mode.remotes : [],
          joinHere: (request, signal) => services.members.join(request, signal),
          joinAt: (target, request, signal) => joinAt(identity, target, request, signal),
          clock,
          log,
        },
        signal,
      ),
    async listen(): Promise<void> {
      await server.listen(start.listenAddress);
      await server.listenLocal(start.socketPath);
    },
    async close(): Promise<void> {
      await server.close();
      await audit.close();
    },
  };
}
