import { ShoalError } from '../../../../shared/errors.ts';
import type {
  EndpointSpec,
  PortConfig,
  PreStartProgress,
  Service,
  ServiceEndpoint,
  ServiceSpec,
  TaskSpec,
  UpdateConfig,
  UpdateStatus,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import {
  type Codec,
  int64,
  list,
  maybe,
  ratio,
  sparse,
  struct,
  text,
  textMap,
  uint32,
  uint64,
  via,
} from '../../../../shared/json/codec.ts';
import { cronOf } from '../../../../shared/model/jobs/cron-labels.ts';
import { nextRunMs } from '../../../../shared/model/jobs/cron-runs.ts';
import { jobIterationOf } from '../../../../shared/model/jobs/jobs.ts';
import { reasonField } from '../../../../shared/reasons/encoding.ts';
import { updateReason } from '../../../../shared/reasons/read.ts';
import { withLargeIntegers } from '../../../containers/common/large-integers.ts';
import { autoscaleSpec } from './autoscale.ts';
import { type CronField, cronField, cronJson, withCron } from './cron.ts';
import { metaFields, rfc3339 } from './meta.ts';
import { preStart } from './pre-start.ts';
import { shownServiceSpec, shownSpec } from './service-defaults.ts';
import { anyCase, networkAttachmentConfig, taskSpec } from './task-spec.ts';

export const portConfig = struct<PortConfig>({
  name: ['Name', sparse(text)],
  protocol: ['Protocol', sparse(anyCase)],
  targetPort: ['TargetPort', sparse(uint32)],
  publishedPort: ['PublishedPort', sparse(uint32)],
  publishMode: ['PublishMode', sparse(anyCase)],
});

const endpointSpec = struct<EndpointSpec>({
  mode: ['Mode', sparse(text)],
  ports: ['Ports', sparse(list(portConfig))],
});

/** Docker's Monitor field is not nullable, so 0 means unset. */
const monitor: Codec<number | undefined> = via(
  sparse(int64),
  (value) => (value === 0 ? undefined : value),
  (value) => value ?? 0,
);

const updateConfig: Codec<UpdateConfig> = withLargeIntegers(
  struct<Omit<UpdateConfig, 'largeIntegers'>>({
    parallelism: ['Parallelism', uint64],
    delayNs: ['Delay', sparse(int64)],
    failureAction: ['FailureAction', sparse(text)],
    monitorNs: ['Monitor', monitor],
    maxFailureRatio: ['MaxFailureRatio', ratio],
    order: ['Order', sparse(text)],
  }),
);

type Mode = NonNullable<ServiceSpec['mode']>;
type WireMode = {
  replicated: { replicas?: number | undefined } | undefined;
  global: object | undefined;
  replicatedJob:
    | { maxConcurrent?: number | undefined; totalCompletions?: number | undefined }
    | undefined;
  globalJob: object | undefined;
};
const MODES = ['replicated', 'global', 'replicatedJob', 'globalJob'] as const;

const mode: Codec<ServiceSpec['mode']> = via(
  struct<WireMode>({
    replicated: [
      'Replicated',
      maybe(struct<{ replicas?: number | undefined }>({ replicas: ['Replicas', maybe(uint64)] })),
    ],
    global: ['Global', maybe(struct<object>({}))],
    replicatedJob: [
      'ReplicatedJob',
      maybe(
        struct<NonNullable<WireMode['replicatedJob']>>({
          maxConcurrent: ['MaxConcurrent', maybe(uint64)],
          totalCompletions: ['TotalCompletions', maybe(uint64)],
        }),
      ),
    ],
    globalJob: ['GlobalJob', maybe(struct<object>({}))],
  }),
  (wire): Mode => {
    const given = MODES.filter((name) => wire[name] !== undefined);
    if (given.length > 1) {
      throw new ShoalError(
        'invalid-argument',
        `must specify only one service mode, not ${given.join(' and ')}`,
      );
    }
    if (wire.global !== undefined) return { $case: 'global', value: {} };
    if (wire.globalJob !== undefined) return { $case: 'globalJob', value: {} };
    if (wire.replicatedJob !== undefined) {
      return { $case: 'replicatedJob', value: wire.replicatedJob };
    }
    return { $case: 'replicated', value: wire.replicated ?? { replicas: 1 } };
  },
  (value) => ({
    replicated: undefined,
    global: undefined,
    replicatedJob: undefined,
    globalJob: undefined,
    ...(value === undefined ? {} : { [value.$case]: value.value }),
  }),
);

type WireService = Omit<ServiceSpec, 'task' | 'update' | 'rollback' | 'endpoint'> & {
  task: TaskSpec;
  update: UpdateConfig | undefined;
  rollback: UpdateConfig | undefined;
  endpoint: EndpointSpec | undefined;
  networks: TaskSpec['networks'];
  cron: CronField;
};

/**
 * Codec for a service spec. Before API 1.44, networks could be set on the service itself. Decoding moves them to the
 * task template.
 */
export const serviceSpec: Codec<ServiceSpec> = via(
  struct<WireService>({
    name: ['Name', text],
    labels: ['Labels', textMap],
    task: ['TaskTemplate', taskSpec],
    mode: ['Mode', mode],
    update: ['UpdateConfig', maybe(updateConfig)],
    rollback: ['RollbackConfig', maybe(updateConfig)],
    networks: ['Networks', sparse(list(networkAttachmentConfig))],
    endpoint: ['EndpointSpec', maybe(endpointSpec)],
    autoscale: ['Autoscale', maybe(autoscaleSpec)],
    preStart: ['PreStart', preStart],
    cron: ['Cron', cronField],
  }),
  ({ networks, task, cron, ...rest }) =>
    withCron({ ...rest, task: task.networks.length === 0 ? { ...task, networks } : task }, cron),
  ({ name, labels, task, mode, update, rollback, endpoint, autoscale, preStart }) => ({
    name,
    labels,
    task: task ?? taskSpec.decode(undefined, ''),
    mode,
    update,
    rollback,
    endpoint,
    autoscale,
    preStart,
    networks: [],
    cron: undefined,
  }),
);

/** A service as `GET /services/{id}` shows it. `isListening` is whether one of its tasks has listened on a port. */
export function serviceJson(
  service: Service,
  insertDefaults = false,
  isListening = false,
): Record<string, unknown> {
  const spec = service.spec ?? serviceSpec.decode(undefined, '');
  const iteration = jobIterationOf(service);
  const hasSchedule = cronOf(service.spec) !== undefined;
  const nextMs = nextRunMs(service);
  return {
    ...metaFields(service),
    Spec: serviceSpec.encode(shownServiceSpec(service, spec, insertDefaults, isListening)),
    ...(service.previousSpec && {
      PreviousSpec: serviceSpec.encode(shownSpec(service.previousSpec)),
    }),
    Endpoint: endpointJson(service.endpoint, spec),
    ...(service.updateStatus && { UpdateStatus: updateStatusJson(service.updateStatus) }),
    // Not in Docker's API.
    ...(service.preStart && { PreStartStatus: preStartStatusJson(service.preStart) }),
    ...(iteration !== undefined && {
      JobStatus: {
        JobIteration: { Index: iteration },
        // A job with a schedule may not have run yet.
        ...(!(hasSchedule && service.lastExecutionAtMs === undefined) && {
          LastExecution: rfc3339(service.lastExecutionAtMs ?? service.meta?.updatedAtMs ?? 0),
        }),
        // `NextExecution` and `Cron` are not in Docker's API.
        ...(nextMs !== undefined && { NextExecution: rfc3339(nextMs) }),
        ...(hasSchedule && { Cron: cronJson(spec) }),
      },
    }),
    // Not in Docker's API. Clients that support this field can show why allocation failed.
    ...(service.allocationError !== '' && { AllocationError: service.allocationError }),
    // Not in Docker's API.
    ...(service.moveProblem && { MoveProblem: service.moveProblem }),
  };
}

/**
 * Returns a service's `Endpoint` field. In `dnsrr` endpoint mode, the allocator records each network without a virtual
 * IP. Those entries are omitted, because clients expect an address in every entry.
 */
function endpointJson(endpoint: ServiceEndpoint | undefined, spec: ServiceSpec) {
  const { ports = [], virtualIps = [] } = endpoint ?? {};
  const allocated = virtualIps.filter(({ address }) => address !== '');
  const shown = shownSpec(spec).endpoint;
  return {
    Spec: shown === undefined ? {} : endpointSpec.encode(shown),
    ...(ports.length > 0 && { Ports: ports.map((port) => portConfig.encode(port)) }),
    ...(allocated.length > 0 && {
      VirtualIPs: allocated.map(({ networkId, address }) => ({
        NetworkID: networkId,
        Addr: address,
      })),
    }),
  };
}

function preStartStatusJson({ completed, taskId, failed }: PreStartProgress) {
  return { Completed: completed, Failed: failed, ...(taskId !== '' && { TaskID: taskId }) };
}

function updateStatusJson(status: UpdateStatus) {
  return {
    State: status.state,
    ...(status.startedAtMs > 0 && { StartedAt: rfc3339(status.startedAtMs) }),
    ...(status.completedAtMs > 0 && { CompletedAt: rfc3339(status.completedAtMs) }),
    Message: status.message,
    ...reasonField(updateReason(status)),
  };
}
