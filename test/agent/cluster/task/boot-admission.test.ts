import test from 'ava';
import { admitAfterBoot, type BootFacts } from '../../../../agent/cluster/task/boot-admission.ts';
import { TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { PARTITION_LABEL } from '../../../../shared/labels/names.ts';
import { wanted } from './runner-set-up.ts';

type Fields = Parameters<typeof wanted>[0];

const ALONE: BootFacts = {
  leader: 'none',
  searchMs: 10_000,
  disk: 'unchecked',
  contactAgeMs: undefined,
  isStopped: false,
  outdatedVolume: undefined,
  hasSecret: () => false,
};
const LED = { leader: 'current', searchMs: 0 } as const;
const policy = (text: string): Fields => ({ serviceLabels: { [PARTITION_LABEL]: text } });
const container = (fields: object): Fields => ({ spec: { container: fields } });
const secrets = [{ secretId: 's', secretName: 's', file: { name: '/app' } }];
const replicated = { type: 'volume', source: 'v', volume: { driver: 'replicated' } };
const held = { restartRequest: { restarts: 1, isHeld: true } };

const CASES: readonly (readonly [string, Fields, Partial<BootFacts>, string])[] = [
  ['no leader for 10 s', {}, {}, 'start'],
  ['no leader for less than 10 s', {}, { searchMs: 9_999 }, 'boot-seeks-leader'],
  ['a session without assignments', {}, { leader: 'expected' }, 'boot-seeks-leader'],
  ['a leader that has confirmed the disk', {}, { disk: 'confirmed' }, 'boot-seeks-leader'],
  ['the loss of that leader', {}, { disk: 'confirmed', searchMs: 20_000 }, 'start'],
  ['a restored disk', {}, { disk: 'restored' }, 'boot-disk-restored'],
  ['a saved stop', { desiredState: TaskState.SHUTDOWN }, {}, 'boot-not-wanted'],
  ["a stop in the manager's store", {}, { isStopped: true }, 'boot-not-wanted'],
  ['no restarts in place', { restartsInPlace: false }, {}, 'boot-needs-leader'],
  ['stop-after', policy('stop-after 1h'), {}, 'boot-partition-policy'],
  ['replace-after', policy('replace-after 1m'), {}, 'start'],
  ['a replicated volume', container({ mounts: [replicated] }), {}, 'boot-cluster-volume'],
  ['a CSI volume', container({ mounts: [{ type: 'cluster' }] }), {}, 'boot-cluster-volume'],
  ['a moved volume', {}, { outdatedVolume: 'v' }, 'boot-volume-outdated'],
  ['a missing secret', container({ secrets }), {}, 'boot-secret-missing'],
  ['an available secret', container({ secrets }), { hasSecret: () => true }, 'start'],
  ['shipped files in a volume', container({ secrets, mounts: [{ target: '/app' }] }), {}, 'start'],
  ['a hold', held, {}, 'start'],
  ['a leader', container({ mounts: [replicated] }), LED, 'start'],
  ['a leader and a stop', { desiredState: TaskState.SHUTDOWN }, LED, 'boot-not-wanted'],
  ['a leader and a hold', held, LED, 'restart-held'],
  ['a leader, stop-after and no heartbeat', policy('stop-after 1m'), LED, 'boot-partition-policy'],
  ['stop-after and a heartbeat', policy('stop-after 1m'), { ...LED, contactAgeMs: 5 }, 'start'],
];

for (const [title, fields, facts, expected] of CASES)
  test(`admitAfterBoot() with ${title} returns ${expected}`, (t) => {
    const task = wanted({ restartsInPlace: true, ...fields });
    const decision = admitAfterBoot(task, { ...ALONE, ...facts });
    t.is<string, string>(decision.kind === 'start' ? 'start' : decision.reason.code, expected);
  });
