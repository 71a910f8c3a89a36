// The lists that divide and order the test files. After a run, `.cache/test-durations` has the duration of each file.

/**
 * The files of `npm run test:nightly`, which `.ci/run` omits. Each is slow, and overlaps with the tests in its comment. Run
 * them before a release, and after a change to their subject.
 */
export const NIGHTLY = [
  // cold-upgrade.test.ts, which starts a cluster of 0.6.0, and test/released.test.ts.
  'test/e2e/cold-upgrade-first.test.ts',
  // The unit tests of the dispatcher, the Raft transport and the client's version check.
  'test/e2e/upgrade-refusals.test.ts',
  // upgrade-plan.test.ts, which upgrades a smaller site.
  'test/e2e/upgrade-plan-shop.test.ts',
  // upgrade-plan.test.ts, the reboots in dns.test.ts, and the simulations of the plans.
  'test/e2e/maintenance.test.ts',
  // address.test.ts, test/agent/network/floating, and the plans in test/manager/operations/maintenance.
  'test/e2e/address-maintenance.test.ts',
  // shop.test.ts, the idle connection in upgrade.test.ts, and test/agent/network/{connections,paths}.
  'test/e2e/connections.test.ts',
  // failures.test.ts, data.test.ts and the simulations.
  'test/e2e/chaos.test.ts',
  // test/deploy, and upgrade-plan.test.ts, which installs a package.
  'test/e2e/package.test.ts',
  // test/agent/containers/runtime/versions.real.test.ts.
  'test/e2e/containerd.test.ts',
  // autoscale.test.ts, relay.test.ts and test/manager/autoscaler.
  'test/e2e/autoscale-source.test.ts',
  // job-queue.real.test.ts, which writes the libraries' keys itself.
  'test/manager/autoscaler/sources/job-libraries.real.test.ts',
  // The OOM order in relay.test.ts, and the simulations of the autoscaler's room.
  'test/e2e/capacity.test.ts',
  // The simulation in test/manager/operations/passwords.
  'test/e2e/rotation.test.ts',
  // git.test.ts, and the simulation in test/manager/operations/git.
  'test/e2e/git-shop.test.ts',
  // git.test.ts, upgrade.test.ts, and the values of 0.7.0 in test/cli/project/env-apply.test.ts.
  'test/e2e/upgrade-git.test.ts',
  // tutorial.test.ts, failures.test.ts, which deploys the shop, django.test.ts, and test/docs.
  'test/e2e/examples.test.ts',
  // The visitors in django.test.ts, and gap.sim.test.ts.
  'test/e2e/django-load.test.ts',
  // test/manager/operations/migration, and the migration in upgrade.test.ts.
  'test/e2e/migration-snapshot.test.ts',
  // test/shared/migrations/format-3, and the transfers in upgrade.test.ts.
  'test/e2e/upgrade-copies.test.ts',
  // The unit tests of unwritten-volumes.ts, volume-reporter.ts and stored-description.ts, and the simulations of data.
  'test/e2e/unwritten-volumes.test.ts',
  // test/cli/migrate.
  'test/e2e/migrate.test.ts',
  // provision.test.ts and dns.test.ts, whose clusters have the mesh, and test/agent/network.
  'test/e2e/{mesh,site}.test.ts',
  // test/agent/image/peers, and lost-server.test.ts and django.test.ts, which run images that were built on another host.
  'test/e2e/image-sharing.test.ts',
  // The same suite with Debian 13's restic, and backups.test.ts, which uses this one.
  'test/manager/operations/backups/restic-debian-12.real.test.ts',
  // stack.test.ts, binds.test.ts and test/shared/project/compose.
  'test/differential/compose.test.ts',
  // The end-to-end tests of the flags and the plugins, and the other comparisons.
  'test/differential/{inside,plugin-faults,prune,run-flags,swarm,tools}.test.ts',
];

/**
 * The files of `npm test` besides the unit tests and the samples of the simulations. They must need nothing beyond the
 * set-up of `npm start`. Every other file belongs to `npm run test:long`.
 */
export const SHORT = [
  'test/e2e/smoke.test.ts',
  'test/{blocking-calls,message-matching,modules,released}.test.ts',
  'test/manager/raft/io/{consensus,peer-transport,worker}.test.ts',
];

/** Files that measure CPU usage, or saturate the CPU while they count failed requests. Only one of them runs at a time. */
export const ALONE =
  'test/e2e/{address-maintenance,autoscale,chaos,connections,load,maintenance,releases,smoke,starved,upgrade-plan*}.test.ts';

/** Files that count failed requests or missed heartbeats, but mostly wait. Two of them run at a time. */
export const PAIRS = 'test/e2e/{address,dns,drain,failures,http-routes,trust}.test.ts';

/** Files that start first, in this order, so that a suite does not end with one slow file running alone. */
export const SLOWEST = [
  'test/e2e/restore.test.ts',
  'test/e2e/upgrade.test.ts',
  'test/e2e/backups.test.ts',
  'test/e2e/django.test.ts',
  'test/e2e/lost-server.test.ts',
  'test/e2e/provision.test.ts',
  'test/e2e/csi.test.ts',
  'test/e2e/git.test.ts',
  'test/e2e/recovery.test.ts',
  'test/e2e/tutorial.test.ts',
  'test/e2e/binds.test.ts',
  'test/e2e/membership.test.ts',
  'test/e2e/services.test.ts',
  'test/e2e/groups.test.ts',
  'test/e2e/mistakes.test.ts',
  'test/e2e/placement.test.ts',
  'test/e2e/data.test.ts',
  'test/e2e/cluster-flags.test.ts',
  'test/e2e/networks.test.ts',
  'test/e2e/volume-move.test.ts',
  'test/e2e/tasks.test.ts',
  'test/e2e/stack.test.ts',
  'test/e2e/http-routes.test.ts',
  'test/e2e/dns.test.ts',
  'test/web/page.test.ts',
  'test/web/sign-in.test.ts',
  'test/cli/follow/waiting-commands.real.test.ts',
];

/** The programs and worker threads that tests start. They are killed or run in a container, so they cannot fill the compile cache themselves. */
export const PROGRAMS = [
  'agent/api/buildkit/io/tree-worker.ts',
  'agent/api/task-logs/io/grep-worker.ts',
  'agent/image/trust/io/scan-worker.ts',
  'manager/raft/io/worker.ts',
  'test/agent/network/support/host-process.ts',
  'test/agent/network/support/launcher-host.ts',
  'test/e2e/support/csi-driver.ts',
  'test/e2e/support/http-app.ts',
  'test/e2e/support/queue.ts',
  'test/e2e/support/secret-plugin.ts',
  'test/manager/operations/backups/restic-writer.ts',
  'test/manager/raft/io/member-process.ts',
  'test/support/fake-cloud.ts',
];
