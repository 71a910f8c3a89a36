// Runs the production list of leader loops on the simulated ports.

import type { AuditTrail } from '../../../../manager/api/audit/audit-log.ts';
import type { Control } from '../../../../manager/api/control/control.ts';
import { decide } from '../../../../manager/autoscaler/decide.ts';
import { superviseLeadership } from '../../../../manager/server/leader/leadership.ts';
import type { LeaderPorts } from '../../../../manager/server/leader/loops.ts';
import { nameServersOf } from '../../../support/fake-name-servers.ts';
import { modelCopier, modelReplacer } from './copier.ts';
import type { Environment, Leader } from './environment.ts';
import { certificateTools, rootDigest, roots, unmodelled } from './outside.ts';
import type { Term } from './raft.ts';

/** Starts the loops of a new leader, which has no memory of earlier terms. */
export function startLeader(world: Environment, consensus: Term): Leader {
  const { code, store, clock, random, log, backups } = world;
  const depsOf = (author: string) => ({
    store,
    consensus,
    clock,
    random,
    log,
    rootDigest,
    writer: consensus.writerOf(author),
  });
  const traffic = new code.TrafficMonitor({ store, clock, log, getFromNode: world.outside.probe });
  const audit: AuditTrail = {
    follow: async (caller, subject, change) => {
      const result = await change();
      world.audited.push(`${caller.name} ${subject().action} ${subject().name}`);
      return result;
    },
  };
  const account = new code.Account();
  const ports: LeaderPorts = {
    account,
    ...depsOf('leader'),
    ...backups.ports,
    getFromNode: async (node, path, ...rest) =>
      world.usage.inspect(node.nodeId, path) ??
      (await backups.ports.getFromNode(node, path, ...rest)),
    audit,
    traffic,
    control: new code.Control({ ...depsOf('control'), roots }),
    liveness: new code.LeaderLiveness(depsOf('liveness')),
    members: new code.Members(depsOf('members')),
    alertSinks: new code.AlertSinks({ ...depsOf('alerts'), sendMessage: unmodelled }),
    autoscaler: new code.Autoscaler({
      ...depsOf('autoscaler'),
      account,
      decide,
      traffic,
      openOutside: () => world.outside.metrics,
    }),
    migration: { keepSnapshot: unmodelled, commit: unmodelled },
    copier: modelCopier(world),
    replacer: modelReplacer(world),
    pruneImages: unmodelled,
    controller: world.storage.controller,
    program: world.provider,
    openSink: world.outside.openSink,
    openDns: world.zone.open,
    openAddressProvider: unmodelled,
    openNameServers: () => nameServersOf((host) => world.zone.addressesOf(host)),
    lookUp: async (host) => world.zone.addressesOf(host),
    certificates: {
      tools: certificateTools,
      dnsProgram: undefined,
      openAcme: unmodelled,
      awaitProxies: unmodelled,
    },
  };
  // Each loop has its own writer, so that the oracle and the journal can name the author of a commit.
  const loops = code
    .leaderLoops(ports)
    .flatMap(({ name }, index) => code.leaderLoops({ ...ports, ...depsOf(name) })[index] ?? []);
  world.watch(superviseLeadership(consensus, loops, clock, log, consensus.signal));
  const { liveness, autoscaler } = ports;
  return {
    control: ports.control as Control,
    account,
    audit,
    liveness,
    traffic,
    autoscaler,
    loops: loops.map(({ name }) => name),
    writer: consensus.writerOf('agent'),
  };
}
