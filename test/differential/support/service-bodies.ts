/** Bodies of `POST /services/create` as SDKs and tools send them. */

import { IMAGE } from '../../e2e/support/cluster.ts';

type Body = Readonly<Record<string, unknown>>;

const IDLE = { Mode: { Replicated: { Replicas: 0 } } };
const task = (fields: Body, container: Body = {}): Body => ({
  ...IDLE,
  TaskTemplate: { ContainerSpec: { Image: IMAGE, ...container }, ...fields },
});
const container = (fields: Body) => task({}, fields);
const service = (fields: Body): Body => ({ ...task({}), ...fields });
const mount = (fields: Body) => container({ Mounts: [{ Target: '/m', ...fields }] });
const port = (fields: Body) =>
  service({ EndpointSpec: { Ports: [{ TargetPort: 80, ...fields }] } });
const nowhere = { Placement: { Constraints: ['node.labels.none==1'] } };
const MAX_INT64 = 2n ** 63n - 1n;

/** Both engines accept these. */
export const ACCEPTED: Readonly<Record<string, Body>> = {
  minimal: task({}),
  'no mode': { TaskTemplate: task(nowhere).TaskTemplate },
  'empty objects': {
    ...task(
      {
        Resources: { Limits: {}, Reservations: {} },
        RestartPolicy: {},
        Placement: {},
        LogDriver: {},
      },
      { DNSConfig: {}, Healthcheck: {}, Privileges: {}, Labels: {}, Env: [], Mounts: [] },
    ),
    UpdateConfig: {},
    RollbackConfig: {},
    EndpointSpec: {},
  },
  nulls: {
    ...task(
      { Resources: null, RestartPolicy: null, Networks: null, Runtime: null },
      { Command: null, Env: null, Privileges: { CredentialSpec: null, SELinuxContext: null } },
    ),
    Labels: null,
    EndpointSpec: null,
  },
  'keys in lower case': {
    mode: { replicated: { replicas: 0 } },
    tasktemplate: { containerspec: { image: IMAGE, env: ['A=b'] } },
  },
  'unknown keys': task({ Future: 1 }, { Future: { A: 1 } }),
  runtime: task({ Runtime: 'container' }),
  'port without a mode': port({ Name: 'web' }),
  'enums in upper case': port({ Protocol: 'UDP', PublishMode: 'HOST', PublishedPort: 7100 }),
  dnsrr: { ...task({ Networks: [{ Target: 'flags-net' }] }), EndpointSpec: { Mode: 'dnsrr' } },
  'network without an endpoint': task({ Networks: [{ Target: 'flags-net', Aliases: ['a'] }] }),
  'mount without a type': mount({ Source: '/tmp' }),
  'empty bind options': mount({ Type: 'bind', Source: '/tmp', BindOptions: {} }),
  'empty volume options': mount({ Type: 'volume', VolumeOptions: { DriverConfig: {} } }),
  'empty tmpfs options': mount({ Type: 'tmpfs', TmpfsOptions: {} }),
  'tmpfs options': mount({ Type: 'tmpfs', TmpfsOptions: { Options: [['exec']], Mode: 448 } }),
  privileges: container({
    Privileges: {
      SELinuxContext: { Disable: true },
      Seccomp: { Mode: 'unconfined' },
      AppArmor: { Mode: 'disabled' },
      NoNewPrivileges: true,
    },
  }),
  'init off': container({ Init: false, StopGracePeriod: 0 }),
  'unlimited pids': task({ Resources: { Limits: { Pids: -1 } } }),
  'named resource': task({
    Resources: {
      Reservations: { GenericResources: [{ NamedResourceSpec: { Kind: 'fpga', Value: 'b' } }] },
    },
  }),
  platforms: task({ Placement: { Platforms: [{ Architecture: 'amd64', OS: 'linux' }, {}] } }),
  'failure ratio': service({ UpdateConfig: { MaxFailureRatio: 0.1, Monitor: 1e9 } }),
  global: { ...task(nowhere), Mode: { Global: {} } },
  '64-bit integers': {
    ...task(
      { ForceUpdate: 1790000000000000001n, RestartPolicy: { MaxAttempts: MAX_INT64 } },
      { Ulimits: [{ Name: 'memlock', Soft: MAX_INT64, Hard: MAX_INT64 }] },
    ),
    UpdateConfig: { Parallelism: MAX_INT64 },
  },
};

/** Both engines accept these, and Shoal warns that a setting has no effect. */
export const WITHOUT_EFFECT: Readonly<Record<string, Body>> = {
  isolation: container({ Isolation: 'hyperv' }),
  preference: task({ Placement: { Preferences: [{ Spread: { SpreadDescriptor: 'rack' } }] } }),
  'reserved pids': task({ Resources: { Reservations: { Pids: 5 } } }),
  'rollback of a rollback': service({ RollbackConfig: { FailureAction: 'rollback' } }),
};

/** Both engines reject these. */
export const INVALID: Readonly<Record<string, Body>> = {
  'no task': IDLE,
  'no image': container({ Image: '' }),
  'bad image': container({ Image: 'UPPER:case:tag' }),
  'bad name': service({ Name: 'a.b' }),
  'taken name': service({ Name: 'taken' }),
  'two modes': service({ Mode: { Global: {}, Replicated: {} } }),
  'wrong type': container({ Env: 'A=b' }),
  'negative count': service({ Mode: { Replicated: { Replicas: -1 } } }),
  'bad endpoint mode': service({ EndpointSpec: { Mode: 'round' } }),
  'bad order': service({ UpdateConfig: { Order: 'any' } }),
  'bad ratio': service({ UpdateConfig: { MaxFailureRatio: 2 } }),
  'bad condition': task({ RestartPolicy: { Condition: 'always' } }),
  'bad constraint': task({ Placement: { Constraints: ['a'] } }),
  'little memory': task({ Resources: { Limits: { MemoryBytes: 1 } } }),
  'short interval': container({ Healthcheck: { Interval: 1 } }),
  'bad mount type': mount({ Type: 'disk' }),
  'bad runtime': task({ Runtime: 'vm' }),
  'missing network': task({ Networks: [{ Target: 'missing' }] }),
  'missing secret': container({
    Secrets: [{ SecretID: 'a', SecretName: 'missing', File: { Name: 'a' } }],
  }),
  'taken port': port({ PublishedPort: 7200 }),
  'job with an update config': service({ Mode: { GlobalJob: {} }, UpdateConfig: {} }),
};

/** Returns JSON in which bigints are numbers. */
export function jsonText(value: unknown): string {
  return JSON.stringify(value, (_, each) =>
    typeof each === 'bigint' ? `bigint:${each}` : each,
  ).replace(/"bigint:(\d+)"/g, '$1');
}
