// Checks the plan on generated specs, through the views of both the Engine API and the store.

import test from 'ava';
import { serviceSpec } from '../../../../agent/api/engine/json/service.ts';
import type { MountJson, ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import { classOf, type Finding, ofClass } from '../../../../shared/project/plan/findings.ts';
import { viewOfJson } from '../../../../shared/project/plan/json-view.ts';
import { planChanges } from '../../../../shared/project/plan/plan.ts';
import { viewOfStored } from '../../../../shared/project/plan/stored-view.ts';
import { planLines } from '../../../../shared/project/plan/text.ts';
import fc from '../../../support/properties.ts';

const PATHS = ['/a', '/a/b', '/a/b/c', '/d'];
const word = fc.constantFrom('one', 'two', 'three');
const words = fc.uniqueArray(word, { minLength: 1 });
const count = fc.integer({ min: 1, max: 3 });
const some = <T extends object>(fields: { [K in keyof T]: fc.Arbitrary<T[K]> }) =>
  fc.record(fields, { requiredKeys: [], noNullPrototype: true });

const mount = fc
  .tuple(
    fc.constantFrom(...PATHS),
    fc.constantFrom('volume', 'volume', 'bind', 'tmpfs'),
    word,
    fc.constantFrom('', '', 'b'),
    fc.nat(3),
  )
  .map(([Target, Type, name, Subpath, chance]): MountJson => {
    if (Type === 'tmpfs') return { Type, Target };
    const common = { Type, Target, ...(chance === 0 && { ReadOnly: true }) };
    if (Type === 'bind') return { ...common, Source: `/srv/${name}${Subpath && `/${Subpath}`}` };
    return { ...common, Source: name, ...(Subpath && { VolumeOptions: { Subpath } }) };
  });
const file = (key: string) =>
  word.map((name) => [{ [key]: name, File: { Name: 'file', UID: '0', GID: '0', Mode: 0o444 } }]);

const container = some({
  Image: word,
  Labels: word.map((key) => ({ key })),
  Command: words,
  Args: words,
  Hostname: word,
  Env: words.map((names) => names.map((name, at) => `${name}=hunter${at}`)),
  Dir: word,
  User: word,
  Groups: words,
  OomScoreAdj: count,
  StopSignal: word,
  StopGracePeriod: count,
  TTY: fc.constant(true),
  OpenStdin: fc.constant(true),
  ReadOnly: fc.constant(true),
  Init: fc.boolean(),
  Hosts: words,
  DNSConfig: words.map((Search) => ({ Search })),
  Sysctls: word.map((key) => ({ key })),
  CapabilityAdd: words,
  CapabilityDrop: words,
  Ulimits: count.map((Soft) => [{ Name: 'nofile', Soft, Hard: 9 }]),
  Healthcheck: words.map((Test) => ({ Test })),
  Privileges: fc.constant({ NoNewPrivileges: true }),
  Mounts: fc.uniqueArray(mount, { minLength: 1, selector: ({ Target }) => Target }),
  Secrets: file('SecretName'),
  Configs: file('ConfigName'),
});
const task = some({
  Resources: count.map((MemoryBytes) => ({ Limits: { MemoryBytes } })),
  RestartPolicy: count.map((Delay) => ({ Delay })),
  Placement: count.map((MaxReplicas) => ({ MaxReplicas })),
  Networks: word.map((Target) => [{ Target }]),
  LogDriver: word.map((Name) => ({ Name })),
  ForceUpdate: count,
});
const service = some({
  Labels: fc.oneof(
    word.map((key) => ({ key })),
    word.map((host) => ({ 'shoal.http.host': `${host}.example.com`, 'shoal.http.port': '80' })),
  ),
  Mode: fc.oneof(
    count.map((Replicas) => ({ Replicated: { Replicas: Replicas + 1 } })),
    fc.constant({ Global: {} }),
  ),
  UpdateConfig: count.map((Delay) => ({ Delay })),
  RollbackConfig: count.map((Delay) => ({ Delay })),
  EndpointSpec: count.map((PublishedPort) => ({ Ports: [{ PublishedPort, TargetPort: 80 }] })),
  PreStart: words.map((Args) => [{ Args }]),
});

type Fields = readonly [service: object, task: object, container: object];
const fields = fc.tuple(service, task, container);

const specOf = ([outer, middle, inner]: Fields): ServiceSpecJson => ({
  Name: 'app',
  Mode: { Replicated: { Replicas: 1 } },
  ...outer,
  TaskTemplate: { ...middle, ContainerSpec: { Image: 'app', ...inner } },
});

/** Returns the findings of a client and those of the managers. */
function plansOf(before: ServiceSpecJson, after: ServiceSpecJson): [Finding[], Finding[]] {
  const stored = (spec: ServiceSpecJson) => [viewOfStored(serviceSpec.decode(spec, ''))];
  return [
    planChanges({ before: [viewOfJson(before)], after: [viewOfJson(after)] }),
    planChanges({ before: stored(before), after: stored(after) }),
  ];
}

test('equal specs have no finding', (t) => {
  fc.assert(
    fc.property(
      fields,
      (one) => void t.deepEqual(plansOf(specOf(one), specOf(structuredClone(one))), [[], []]),
    ),
  );
});

test('every changed field has a finding, which shows no value of a variable', (t) => {
  fc.assert(
    fc.property(fields, fields, (one, other) => {
      for (const [level, changes] of other.entries()) {
        for (const change of Object.entries(changes)) {
          const changed = one.map((own, at) =>
            at === level ? Object.fromEntries([...Object.entries(own), change]) : own,
          );
          if (JSON.stringify(changed) === JSON.stringify(one)) continue;
          for (const findings of plansOf(specOf(one), specOf(changed as unknown as Fields))) {
            t.is(findings.at(-1)?.code, 'service-updated', change[0]);
            t.notRegex(JSON.stringify(findings) + planLines({ cluster: '' }, findings), /hunter/);
          }
        }
      }
    }),
  );
});

test('a client and the managers find the same changes of each class', (t) => {
  fc.assert(
    fc.property(fields, fields, (one, other) => {
      const [client, managers] = plansOf(specOf(one), specOf(other));
      for (const wanted of ['destructive', 'surprising'] as const)
        t.deepEqual(ofClass(client, wanted), ofClass(managers, wanted));
    }),
  );
});

/** Returns where a task stores a file, by applying its mounts from the outermost to the innermost. */
function locate(mounts: readonly MountJson[], path: string) {
  let found: Readonly<{ file: string; mount: MountJson }> | undefined;
  for (const target of PATHS) {
    const mount = mounts.find(({ Target }) => Target === target);
    if (mount === undefined || !path.startsWith(`${target}/`)) continue;
    const root = [mount.Source ?? 'tmpfs', mount.VolumeOptions?.Subpath ?? []].flat().join('/');
    found = { file: root + path.slice(target.length), mount };
  }
  return found;
}

test('a written file stays visible unless the plan warns, and a plan without a hidden file is not destructive', (t) => {
  const mounts = fc.uniqueArray(mount, { selector: ({ Target }) => Target });
  fc.assert(
    fc.property(mounts, mounts, fc.nat(3), (before, others, kept) => {
      const own = before.slice(0, kept);
      const after = [
        ...own,
        ...others.filter((one) => !own.some(({ Target }) => Target === one.Target)),
      ];
      const [findings] = plansOf(
        specOf([{}, {}, { Mounts: before }]),
        specOf([{}, {}, { Mounts: after }]),
      );
      const hidden = PATHS.filter((path) => {
        const [now, next] = [locate(before, `${path}/file`), locate(after, `${path}/file`)];
        const isWritten = now !== undefined && now.mount.Type !== 'tmpfs' && !now.mount.ReadOnly;
        return isWritten && now.file !== next?.file;
      });
      const isDestructive = ofClass(findings, 'destructive').length > 0;
      if (hidden.length === 0) t.false(isDestructive);
      // A read-only mount inside a volume counts as an added file.
      else if (hidden.some((path) => !locate(after, `${path}/file`)?.mount.ReadOnly))
        t.true(
          findings.some((one) => classOf(one) !== 'ordinary' && one.code.startsWith('data-')),
          JSON.stringify([before, after]),
        );
    }),
  );
});
