import type {
  Autoscaling,
  Cluster,
  Service,
  ServiceSpec,
  StoreObject,
  Task,
  TaskSpec,
  Volume,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import { withoutCopy } from '../../../model/secret-data.ts';

/**
 * Returns an object in the form that clients may receive. Removes secret data, registry credentials, signing keys,
 * tokens, Compose files and all but the latest autoscaling decision. Objects that contain none of these are returned unchanged.
 */
export function redact(object: StoreObject): StoreObject {
  const { kind } = object;
  switch (kind?.$case) {
    case 'secret': {
      const { value } = kind;
      if (value.spec === undefined) return object;
      const spec = { ...value.spec, data: Buffer.alloc(0) };
      return { kind: { $case: 'secret', value: { ...withoutCopy(value), spec } } };
    }
    case 'config':
      if (kind.value.utf8Copy === undefined) return object;
      return { kind: { $case: 'config', value: withoutCopy(kind.value) } };
    case 'service':
      return { kind: { $case: 'service', value: redactService(kind.value) } };
    case 'releaseSpec': {
      const service = redactServiceSpec(kind.value.service);
      return {
        kind: { $case: 'releaseSpec', value: { ...kind.value, service, source: undefined } },
      };
    }
    case 'task':
      return { kind: { $case: 'task', value: redactTask(kind.value) } };
    case 'cluster':
      return { kind: { $case: 'cluster', value: redactCluster(kind.value) } };
    case 'autoscaling':
      return { kind: { $case: 'autoscaling', value: lastOnly(kind.value) } };
    case 'user':
      return { kind: { $case: 'user', value: { ...kind.value, passwordHash: '' } } };
    case 'credential':
      return { kind: { $case: 'credential', value: { ...kind.value, digest: Buffer.alloc(0) } } };
    case 'gitSource':
      return { kind: { $case: 'gitSource', value: { ...kind.value, credential: undefined } } };
    case 'gitLog':
      return { kind: { $case: 'gitLog', value: { ...kind.value, commit: undefined } } };
    case 'issuer':
      return { kind: { $case: 'issuer', value: withoutKey(kind.value) } };
    case 'certificate': {
      const { local, acme, order } = kind.value;
      const parts = {
        local: local && withoutKey(local),
        acme: acme && withoutKey(acme),
        order: order && withoutKey(order),
      };
      return { kind: { $case: 'certificate', value: { ...kind.value, ...parts } } };
    }
    case 'volume':
      return { kind: { $case: 'volume', value: redactVolume(kind.value) } };
    default:
      return object;
  }
}

export function redactVolume(volume: Volume): Volume {
  const { replication } = volume;
  return replication ? { ...volume, replication: { ...replication, secret: '' } } : volume;
}

function withoutKey<T extends { keyPem: string }>(holder: T): T {
  return { ...holder, keyPem: '' };
}

/**
 * Keeps only the latest decision. Watchers receive each decision as it is made, and `GetAutoscaling` returns the full
 * log.
 */
function lastOnly(scaling: Autoscaling): Autoscaling {
  const records = scaling.records.slice(-1).map((record) => ({ ...record, inputJson: '' }));
  return { ...scaling, records, memory: undefined, model: undefined };
}

export function redactCluster(cluster: Cluster): Cluster {
  const { rootCa, hostPool } = cluster;
  const open = {
    ...cluster,
    unlockKey: Buffer.alloc(0),
    hostPool: hostPool && {
      ...hostPool,
      hosts: hostPool.hosts.map((host) => ({ ...host, joinSecret: '' })),
    },
  };
  if (rootCa === undefined) return open;
  const { certificatePem, rotation, former } = rootCa;
  return {
    ...open,
    rootCa: {
      certificatePem,
      keyPem: '',
      workerSecret: '',
      managerSecret: '',
      rotation: rotation && { ...rotation, keyPem: '' },
      former,
    },
  };
}

function redactService(service: Service): Service {
  const spec = redactServiceSpec(service.spec);
  const previousSpec = redactServiceSpec(service.previousSpec);
  const { workingVersion: known } = service;
  if (spec === service.spec && previousSpec === service.previousSpec && !known) return service;
  const workingVersion = known && { ...known, spec: redactServiceSpec(known.spec) };
  return { ...service, spec, previousSpec, workingVersion };
}

export function redactServiceSpec(spec: ServiceSpec | undefined): ServiceSpec | undefined {
  const task = redactTaskSpec(spec?.task);
  return spec === undefined || task === spec.task ? spec : { ...spec, task };
}

export function redactTask(task: Task): Task {
  const spec = redactTaskSpec(task.spec);
  const { nextImage } = task;
  if (nextImage) return { ...task, spec, nextImage: { ...nextImage, registryAuth: '' } };
  return spec === task.spec ? task : { ...task, spec };
}

function redactTaskSpec(spec: TaskSpec | undefined): TaskSpec | undefined {
  if (!spec?.container?.registryAuth) return spec;
  return { ...spec, container: { ...spec.container, registryAuth: '' } };
}
