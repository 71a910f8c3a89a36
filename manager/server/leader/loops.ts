import type { Autoscaler } from '../../autoscaler/autoscaler.ts';
import { type AddressDeps, runAddresses } from '../../integrations/addresses/runner.ts';
import { type CertificateDeps, runCertificates } from '../../integrations/certificates/runner.ts';
import { type DnsDeps, runDns } from '../../integrations/dns/runner.ts';
import { type EventsDeps, runEvents } from '../../integrations/events/runner.ts';
import { runCanaryAnalysis } from '../../integrations/traffic/canary-loop.ts';
import type { TrafficMonitor } from '../../integrations/traffic/monitor.ts';
import { runRootRotation } from '../../nodes/ca/rotation.ts';
import type { LeaderLiveness } from '../../nodes/dispatcher/leader-liveness.ts';
import { runAbandonedJoins } from '../../nodes/members/joins.ts';
import { runMembers } from '../../nodes/members/loop.ts';
import type { Members } from '../../nodes/members/members.ts';
import { runMesh } from '../../nodes/mesh/runner.ts';
import { type BackupsDeps, runBackups } from '../../operations/backups/runner.ts';
import {
  runBackupVerification,
  type VerificationDeps,
} from '../../operations/backups/verification.ts';
import { runGit } from '../../operations/git/runner.ts';
import { type HostPoolDeps, runHostPool } from '../../operations/host-pool/runner.ts';
import { type LocalVolumeDeps, runLocalVolumes } from '../../operations/local-volumes/runner.ts';
import { runMaintenance } from '../../operations/maintenance/runner.ts';
import { type MigrationDeps, runMigration } from '../../operations/migration/runner.ts';
import { runPasswords } from '../../operations/passwords/runner.ts';
import { type RunnerDeps, runReleases } from '../../operations/releases/runner.ts';
import { runProblems } from '../../problems/runner.ts';
import type { Consensus } from '../../raft/client/consensus.ts';
import { runAllocator } from '../../scheduling/allocator/runner.ts';
import { runCron } from '../../scheduling/orchestrator/cron-runner.ts';
import { runOrchestrator } from '../../scheduling/orchestrator/runner.ts';
import { runConfigCollector } from '../../scheduling/orchestrator/superseded-configs.ts';
import { taskInspector } from '../../scheduling/rebalancer/inspect.ts';
import { runRebalancer } from '../../scheduling/rebalancer/runner.ts';
import type { Account } from '../../scheduling/scheduler/account.ts';
import { runScheduler } from '../../scheduling/scheduler/runner.ts';
import type { CsiController } from '../../scheduling/volumes/controller.ts';
import { runReplication } from '../../scheduling/volumes/replicated/runner.ts';
import { runVolumes } from '../../scheduling/volumes/runner.ts';
import type { LeaderLoop } from './leadership.ts';

/** The components that the RPC services share with the leader's loops. They outlive a term. */
export type SharedComponents = Pick<RunnerDeps, 'control' | 'audit' | 'logs'> &
  Pick<EventsDeps, 'alertSinks'> &
  Readonly<{
    liveness: LeaderLiveness;
    traffic: TrafficMonitor;
    autoscaler: Autoscaler;
    account: Account;
    members: Members;
  }>;

/** Everything that the leader's loops use. `open.ts` provides real I/O, and the simulation provides models. */
export type LeaderPorts = SharedComponents &
  AddressDeps &
  BackupsDeps &
  VerificationDeps &
  DnsDeps &
  EventsDeps &
  HostPoolDeps &
  LocalVolumeDeps &
  MigrationDeps &
  Readonly<{
    consensus: Pick<Consensus, 'status' | 'onStatus'>;
    controller: CsiController;
    certificates: Omit<CertificateDeps, keyof DnsDeps>;
  }>;

/**
 * Returns every loop that runs on the leader, in the order in which they start. The components that other loops query come
 * first. A loop that is added here also runs in `test/sim/operations` and `test/bench/scale`.
 */
export function leaderLoops(ports: LeaderPorts): readonly LeaderLoop[] {
  const { liveness, traffic, autoscaler, log } = ports;
  const loops: Record<string, LeaderLoop['run']> = {
    liveness: (signal) => liveness.run(signal),
    traffic: (signal) => traffic.run(signal),
    scheduler: (signal) => runScheduler(ports, signal),
    autoscaler: (signal) => autoscaler.run(signal),
    releases: (signal) => runReleases(ports, signal),
    passwords: (signal) => runPasswords(ports, signal),
    'canary-analysis': (signal) => runCanaryAnalysis(ports, signal),
    members: (signal) => runMembers(ports, signal),
    'root-rotation': (signal) => runRootRotation(ports, ports.rootDigest, signal),
    allocator: (signal) => runAllocator(ports, signal),
    mesh: (signal) => runMesh(ports, signal),
    orchestrator: (signal) => runOrchestrator(ports, signal),
    cron: (signal) => runCron(ports, signal),
    replication: (signal) => runReplication(ports, signal),
    volumes: (signal) => runVolumes(ports, signal),
    'config-collector': (signal) => runConfigCollector(ports, signal),
    'local-volumes': (signal) => runLocalVolumes(ports, signal),
    rebalancer: (signal) => runRebalancer({ ...ports, inspect: taskInspector(ports) }, signal),
    maintenance: (signal) => runMaintenance(ports, signal),
    'host-pool': (signal) => runHostPool({ ...ports, loads: () => liveness.loads() }, signal),
    events: (signal) => runEvents(ports, signal),
    backups: (signal) => runBackups(ports, signal),
    'backup-verification': (signal) => runBackupVerification(ports, signal),
    certificates: (signal) =>
      runCertificates(
        { ...ports, ...ports.certificates, log: log.with({ part: 'certificates' }) },
        signal,
      ),
    dns: (signal) => runDns({ ...ports, log: log.with({ part: 'dns' }) }, signal),
    'abandoned-joins': (signal) => runAbandonedJoins(ports, signal),
    problems: (signal) => runProblems(ports, signal),
    git: (signal) => runGit(ports, signal),
    migration: (signal) => runMigration(ports, signal),
    addresses: (signal) => runAddresses(ports, signal),
  };
  return Object.entries(loops).map(([name, run]) => ({ name, run }));
}
