// The faults of versions 0.5.0 to 0.7.0 that lost data, planted again, and faults of restarts in place. The search has to
// find them without a script.
import type { Edit } from '../../mutant-list.ts';
import { loadCode } from '../load-code.ts';
import { IMAGE_VOLUME, type Project } from './project.ts';
import { type Focus, runDataSeed } from './run.ts';

/** `seed` is tried first. If a change of the code has moved the fault's effect, the others follow. */
type Fault = Readonly<{
  name: string;
  edits: readonly Edit[];
  violation: RegExp;
  focus?: Focus;
  seed: number;
}>;

const MAX_SEED = 200;
const edit = (file: string, find: string, replace: string): Edit => ({
  file: `manager/${file}`,
  find,
  replace,
});

const SLOT_VOLUMES = 'model/volumes/locations/slot-volumes.ts';
const RESTART = 'scheduling/orchestrator/restart.ts';
const BINDINGS = 'model/volumes/locations/bindings.ts';

/** In 0.6.0, the volume of a service that can have two replicas had no record. */
const NO_REPLICA_RECORDS = edit(
  SLOT_VOLUMES,
  'slotCount(spec) === undefined || hasCacheVolumes(spec.labels)',
  '!hasOneSlot(spec)',
);

const storedIn = (prefix: string) => (project: Project) =>
  project.sources.db === `${prefix}db` && !project.isPinned;

const isOfShoal = ({ isOfDocker }: Project) => !isOfDocker;

export const FAULTS: readonly Fault[] = [
  {
    name: 'a one-off task starts a second server',
    edits: [edit('safety/write-gate.ts', '!it.isDatabase && !it.isReplicaCommand', 'true')],
    violation: /step.* corrupt/,
    focus: { favored: ['run'] },
    seed: 1,
  },
  {
    name: 'a prune deletes the volume of a stopped service',
    edits: [edit('safety/needed-copies.ts', 'isUsed(view, volume, nodeId) ||', '')],
    violation: /are deleted/,
    focus: { favored: ['scale to 0', 'docker volume prune --all'] },
    seed: 1,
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
    focus: { favored: ['deploy --keep-data', 'service rollback', 'docker stack deploy'] },
    seed: 1,
  },
  {
    name: 'an environment writes the host path of another',
    edits: [
      edit('safety/foreign-writers.ts', ', ...sameStorage(view, change, outside)', ''),
      edit(
        'safety/database-servers.ts',
        'if (own.length === 0) return refusals',
        'return refusals',
      ),
    ],
    violation: /staging.* corrupt|lacks acknowledged writes in \/srv/,
    focus: { favored: ['deploy an environment'], accepts: storedIn('/srv/') },
    seed: 1,
  },
  {
    name: 'a service with several replicas restarts without its uploads',
    edits: [NO_REPLICA_RECORDS],
    violation: /web.* lacks acknowledged writes in \w+_uploads/,
    seed: 2,
  },
  {
    name: 'a database leaves its host path',
    edits: [edit(SLOT_VOLUMES, 'return holdsData ?', 'return false ?')],
    violation: /db.* lacks acknowledged writes in \/srv/,
    focus: { hasFaults: true, accepts: storedIn('/srv/') },
    seed: 7,
  },
  {
    name: "a database fails over from its image's volume",
    edits: [
      edit('safety/home.ts', 'isUnwritten(view, location)', "location.volume.includes('_anon-')"),
    ],
    violation: /db.* lacks acknowledged writes in \w+_anon-/,
    focus: { hasFaults: true, accepts: storedIn(IMAGE_VOLUME) },
    seed: 8,
  },
  {
    name: "a service of Docker's client fails over without its volume",
    edits: [edit(BINDINGS, 'failsOver ?', "(failsOver || !spec?.labels['stack.meaning']) ?")],
    violation: /db.* lacks acknowledged writes/,
    focus: { hasFaults: true, accepts: (project) => project.isOfDocker && storedIn('')(project) },
    seed: 11,
  },
  {
    name: 'added replicas get empty copies',
    edits: [edit(SLOT_VOLUMES, "'once-written' : 'one'", "'once-written' : 'separate'")],
    violation: /web.* (lacks acknowledged|does not see the) writes/,
    seed: 2,
  },
  {
    name: 'an empty copy is reported as data that was left behind',
    edits: [
      edit(
        'operations/local-volumes/reconcile-copy.ts',
        '!facts.isUnwritten && !facts.isEmpty',
        'true',
      ),
      edit('problems/data.ts', '!isEmpty(view, one)', 'true'),
    ],
    violation: /data-left-behind .* is false/,
    focus: {
      favored: [
        'deploy with or without an explicit choice',
        'deploy another replica count',
        'node drain',
      ],
      hasFaults: true,
    },
    seed: 5,
  },
  {
    name: 'a service without data waits for its node',
    edits: [edit('safety/home.ts', 'isScratch(view, location)', 'false')],
    violation: /proxy (is false|has no data)/,
    focus: { hasFaults: true, accepts: ({ hasProxy }) => hasProxy },
    seed: 1,
  },
  {
    name: 'node autoscaling deletes the host with the only copy',
    edits: [
      NO_REPLICA_RECORDS,
      edit('operations/host-pool/runner.ts', 'items.find(isLastCopy)', 'undefined'),
    ],
    violation: /writes in \w+_uploads on \w+ are deleted/,
    focus: {
      favored: ['node autoscale'],
      accepts: ({ web }) => web.choice === 'x-copies: per-node',
    },
    seed: 9,
  },
  {
    name: 'a node restarts the task of a job',
    edits: [edit('model/services/restart-request.ts', ' && !isJob(spec)', '')],
    violation: /report.* runs again/,
    focus: { favored: ['run a job', 'docker kill of one container'] },
    seed: 19,
  },
  {
    name: 'a node that is cut off remembers only the last exit',
    edits: [
      {
        file: 'agent/cluster/task/task-runs.ts',
        find: '...this.#record.exits, exit',
        replace: 'exit',
      },
    ],
    violation: /the history of .* has exits/,
    focus: { hasFaults: true, accepts: isOfShoal },
    seed: 1,
  },
  {
    name: 'a planned reboot replaces the container of a database',
    edits: [edit(RESTART, "evictionReason === 'reboot' && canBeHeld(task, context)", 'false')],
    violation: /db.* loses its container/,
    focus: { favored: ['cluster reboot'], accepts: isOfShoal },
    seed: 1,
  },
  {
    name: 'a database that keeps crashing gets a new container',
    edits: [
      edit(
        'scheduling/orchestrator/in-place.ts',
        'localTie(cluster, service, task) || hasWrittenData(service, task, node)',
        'false',
      ),
    ],
    violation: /db.* loses its container/,
    focus: { favored: ['docker kill of one container'], accepts: isOfShoal },
    seed: 2,
  },
];

/** Returns the first seed with which the search finds a fault. */
export async function findFault({
  name,
  edits,
  violation,
  focus,
  seed,
}: Fault): Promise<number | undefined> {
  const code = await loadCode(name, ...edits);
  for (const next of new Set([
    seed,
    ...Array.from({ length: MAX_SEED }, (_, index) => index + 1),
  ])) {
    const { world } = await runDataSeed(next, code, { focus });
    if (world.violations.some((one) => violation.test(one))) return next;
  }
  return undefined;
}
