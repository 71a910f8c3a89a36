// The faults of versions 0.5.0 and 0.6.0 that lost data, planted again. The search has to find them without a script.
import type { Edit } from '../../mutant-list.ts';
import { loadCode } from '../load-code.ts';
import { runDataSeed } from './run.ts';

/** `seed` is tried first. If a change of the code has moved the fault's effect, the others follow. */
type Fault = Readonly<{ name: string; edits: readonly Edit[]; violation: RegExp; seed: number }>;

const MAX_SEED = 200;
const edit = (file: string, find: string, replace: string): Edit => ({
  file: `manager/${file}`,
  find,
  replace,
});

/** In 0.6.0, the volume of a service that can have two replicas had no record. */
const NO_REPLICA_RECORDS = edit(
  'model/volumes/locations/slot-volumes.ts',
  '!isTracked(service.spec) || runsOnOneNode(service.spec)',
  'true',
);

export const FAULTS: readonly Fault[] = [
  {
    name: 'a one-off task starts a second server',
    edits: [edit('safety/write-gate.ts', '!it.isDatabase && !it.isReplicaCommand', 'true')],
    violation: /step.* corrupt/,
    seed: 3,
  },
  {
    name: 'a prune deletes the volume of a stopped service',
    edits: [
      edit('safety/needed-copies.ts', 'isUsed(view, volume, nodeId) ||', ''),
      edit('safety/needed-copies.ts', 'isOfService(view, volume, nodeId) ||', ''),
    ],
    violation: /are deleted/,
    seed: 2,
  },
  {
    name: 'a service returns to the original of --keep-data',
    edits: [
      edit(
        'operations/releases/effects.ts',
        'withCarriedMounts(release, previousSpec, spec)',
        'previousSpec',
      ),
      edit('safety/retired-data.ts', 'if (transferredData(view).length === 0)', 'if (true)'),
    ],
    violation: /db.* lacks acknowledged writes/,
    seed: 7,
  },
  {
    name: 'an environment writes the host path of another',
    edits: [
      edit('safety/foreign-writers.ts', ', ...sameStorage(view, change, outside)', ''),
      edit('safety/database-servers.ts', 'if (own.length === 0)', 'if (true)'),
    ],
    violation: /staging.* corrupt|lacks acknowledged writes in \/srv/,
    seed: 12,
  },
  {
    name: 'a service wakes on a node without its uploads',
    edits: [
      edit(
        'scheduling/scheduler/group.ts',
        'service && idleCopiesFor(store, service, tasks)',
        'undefined',
      ),
    ],
    violation: /lacks acknowledged writes in \w+_uploads/,
    seed: 59,
  },
  {
    name: 'a drain restarts an autoscaled service without its uploads',
    edits: [NO_REPLICA_RECORDS],
    violation: /a drain has left the only copy/,
    seed: 101,
  },
  {
    name: 'an outage restarts a service without its uploads, and nothing is reported',
    edits: [NO_REPLICA_RECORDS],
    violation: /no problem says so/,
    seed: 10,
  },
  {
    name: 'node autoscaling deletes the host with the only copy',
    edits: [
      NO_REPLICA_RECORDS,
      edit('operations/host-pool/runner.ts', 'items.find(isLastCopy)', 'undefined'),
    ],
    violation: /writes in \w+_uploads on \w+ are deleted/,
    seed: 4,
  },
];

/** Returns the first seed with which the search finds a fault. */
export async function findFault({
  name,
  edits,
  violation,
  seed,
}: Fault): Promise<number | undefined> {
  const code = await loadCode(name, ...edits);
  for (const next of new Set([
    seed,
    ...Array.from({ length: MAX_SEED }, (_, index) => index + 1),
  ])) {
    const { world } = await runDataSeed(next, code);
    if (world.violations.some((one) => violation.test(one))) return next;
  }
  return undefined;
}
