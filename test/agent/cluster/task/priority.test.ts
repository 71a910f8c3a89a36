import test from 'ava';
import { priorityOf } from '../../../../agent/cluster/task/priority.ts';
import { cpuWeightWrite } from '../../../../agent/containers/runtime/cgroups/limit-change.ts';
import { MIB } from '../../../../shared/docker/units.ts';
import { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  AUTOMATIC_OOM_SCORE_LABEL,
  CPU_SHARES_LABEL,
  CSI_ID_LABEL,
} from '../../../../shared/labels/names.ts';

const priority = (container: object, reservations = {}, fields = {}) =>
  priorityOf(
    Task.fromPartial({
      spec: { container: { image: 'app:1', ...container }, resources: { reservations } },
      ...fields,
    }),
    1000 * MIB,
  );
const mounting = (type: string, source: string, readOnly = false) => ({
  mounts: [{ type, source, readOnly }],
});
const DATA = mounting('volume', 'data');

// biome-ignore format: one row per line
const SCORES: readonly (readonly [title: string, score: number, ...Parameters<typeof priority>])[] = [
  ['a task without mounts', 700, {}],
  ['a task without data that reserves memory', 700, {}, { memoryBytes: 500 * MIB }],
  ['a reader of a volume', 700, mounting('volume', 'data', true)],
  ['a task with an anonymous volume', 700, mounting('volume', '')],
  ['a client of the API socket', 700, mounting('bind', '/var/run/docker.sock')],
  ['a dump job', 700, { image: 'postgres:17' }, {}, { jobIteration: 0 }],
  ['an exporter for a database', 700, { image: 'prometheuscommunity/postgres-exporter' }],
  ['a writer of a volume', 350, DATA],
  ['a writer of a host directory', 350, mounting('bind', '/srv/uploads')],
  ['a writer that reserves a tenth of the node', 250, DATA, { memoryBytes: 100 * MIB }],
  ['a writer that reserves most of the node', 50, DATA, { memoryBytes: 900 * MIB }],
  ['an official database', 0, { image: `postgres:17@sha256:${'a'.repeat(64)}` }],
  ['a database from a mirror', 0, { ...DATA, image: 'mirror.test:5000/bitnami/postgresql:17' }],
  ['a CSI driver', 0, {}, {}, { serviceLabels: { [CSI_ID_LABEL]: 'disks' } }],
  ['a database with a score', 900, { image: 'postgres', oomScoreAdj: 900 }],
  ['a task with the score 0', 0, {}, {}, { serviceLabels: { [AUTOMATIC_OOM_SCORE_LABEL]: 'false' } }],
];

for (const [title, score, ...task] of SCORES) {
  test(`${title} has the OOM score ${score}`, (t) => {
    t.is(priority(...task).oomScoreAdj, score);
  });
}

test('a CPU reservation raises the weight on both cgroup versions, unless shares are set', (t) => {
  const weights = (nanoCpus: number, shares?: string) => {
    const serviceLabels = shares === undefined ? {} : { [CPU_SHARES_LABEL]: shares };
    const { cpuWeight } = priority({}, { nanoCpus }, { serviceLabels });
    return ([1, 2] as const).map((version) => Number(cpuWeightWrite(cpuWeight, version).value));
  };
  t.deepEqual(weights(0), [1024, 100]);
  t.deepEqual(weights(0.25e9), [1280, 125]);
  t.deepEqual(weights(1000e9), [262_144, 10_000]);
  t.deepEqual(weights(2e9, '512'), [512, 50]);
  t.deepEqual(weights(0, '1'), [2, 1]);
  t.deepEqual(weights(0, 'many'), [1024, 100]);
});
