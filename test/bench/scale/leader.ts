// Creates all of the leader's loops for a process without a network. The benchmark configures nothing that needs one.
import { Control } from '../../../manager/api/control/control.ts';
import { Autoscaler } from '../../../manager/autoscaler/autoscaler.ts';
import { decide } from '../../../manager/autoscaler/decide.ts';
import type { Records } from '../../../manager/integrations/dns/provider.ts';
import { AlertSinks } from '../../../manager/integrations/events/alert-sinks.ts';
import { TrafficMonitor } from '../../../manager/integrations/traffic/monitor.ts';
import type { LeaderDeps } from '../../../manager/model/loop/loop.ts';
import { LeaderLiveness } from '../../../manager/nodes/dispatcher/leader-liveness.ts';
import { Members } from '../../../manager/nodes/members/members.ts';
import type { Consensus } from '../../../manager/raft/client/consensus.ts';
import { Account } from '../../../manager/scheduling/scheduler/account.ts';
import type { LeaderPorts } from '../../../manager/server/leader/loops.ts';
import type { Store } from '../../../manager/store/store.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { certificateTools, rootDigest, roots } from '../../sim/operations/world/outside.ts';
import { nameServersOf } from '../../support/fake-name-servers.ts';
import { NO_PROBES } from '../../support/traffic.ts';

function unused(): never {
  throw new Error('the benchmark has no volumes, backups, sinks, DNS or certificates');
}

/** Returns a port whose methods all throw. */
const unusedPort = <T extends object>() => new Proxy({} as T, { get: () => unused });

export function leaderPorts(
  given: LeaderDeps & { store: Store; consensus: Consensus },
): LeaderPorts & { control: Control } {
  const deps = { ...given, ...NO_PROBES, log: given.log, rootDigest };
  const [account, traffic] = [new Account(), new TrafficMonitor(deps)];
  const openOutside = () => ({
    follow: () => undefined,
    latest: () => undefined,
    refresh: async () => undefined,
    close: async () => undefined,
  });
  return {
    ...deps,
    account,
    traffic,
    autoscaler: new Autoscaler({ ...deps, account, decide, traffic, openOutside }),
    control: new Control({ ...deps, roots }),
    liveness: new LeaderLiveness(deps),
    members: new Members(deps),
    alertSinks: new AlertSinks({ ...deps, sendMessage: unused }),
    audit: unusedPort(),
    migration: unusedPort(),
    copier: unusedPort(),
    replacer: unusedPort(),
    controller: unusedPort(),
    program: undefined,
    openSink: unused,
    openDns: unused,
    openAddressProvider: unused,
    lookUp: unused,
    openNameServers: unused,
    openStore: unused,
    seal: unused,
    uncompress: unused,
    verify: unused,
    verifyImages: unused,
    backUpImages: unused,
    pruneImages: unused,
    certificates: {
      tools: certificateTools,
      dnsProgram: undefined,
      openAcme: unused,
      awaitProxies: unused,
    },
  };
}

/** Returns the ports of a DNS zone in memory. As with a real provider, the response to a read arrives in a later turn. */
export function memoryDns(clock: Clock): Pick<LeaderPorts, 'openDns' | 'openNameServers'> {
  const zone = new Map<string, Records>();
  const recordsOf = (host: string) => zone.get(host) ?? { A: [], AAAA: [], isAlias: false };
  return {
    openDns: () => ({
      read: ({ host }) => sleep(clock, 1).then(() => recordsOf(host)),
      write: async ({ host }, type, values) => {
        zone.set(host, { ...recordsOf(host), [type]: values });
      },
    }),
    openNameServers: () => nameServersOf((host) => [...recordsOf(host).A]),
  };
}
