// Rules for the objects that a service's containers get access to.
import type { AccessKind } from '../../../../shared/access/can.ts';
import type { Named } from '../../../../shared/access/scope.ts';
import type {
  ConfigReference,
  Network,
  SecretReference,
  ServiceSpec,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type { ReadView } from '../../../store/types.ts';
import { clusterSecret } from './managers.ts';
import { type Context, type Finding, grant, workload } from './rules.ts';

export function secretUse(_: string, context: Context, reference: SecretReference): Finding[] {
  const secret = findFile(context.view, 'secret', reference.secretId, reference.secretName);
  const { name, labels } = secret?.spec ?? { name: reference.secretName, labels: {} };
  return [
    ...use('secret', { name, labels }),
    ...clusterSecret(name, context).map((reason) => grant('admin', reason)),
  ];
}

export function configUse(_: string, { view }: Context, reference: ConfigReference): Finding[] {
  const config = findFile(view, 'config', reference.configId, reference.configName);
  return use('config', config?.spec ?? { name: reference.configName, labels: {} });
}

export function networkUse(target: string, { view }: Context): readonly Finding[] {
  if (target === 'none') return workload(target);
  if (target === 'host') return [...workload(target), grant('hosts', 'the host network')];
  return use('network', findNetwork(view, target)?.spec ?? { name: target, labels: {} });
}

/**
 * A cluster volume is authorized by its stored labels. Only a name prefix can put any other volume into the caller's
 * scope, because its labels come from the request.
 */
export function volumeUse(name: string, { view }: Context): Finding[] {
  return use('volume', view.byName('volume', name)?.spec ?? { name, labels: {} });
}

/**
 * Reports whether a template in the service can read the service's labels. The labels then control mounts, environment
 * variables or files.
 */
export function readsLabels({ view, spec }: Context<ServiceSpec>): boolean {
  if (spec.task?.container === undefined) return false;
  const { env, hostname, mounts, secrets, configs } = spec.task.container;
  const files = [
    ...secrets.map((each) => findFile(view, 'secret', each.secretId, each.secretName)),
    ...configs.map((each) => findFile(view, 'config', each.configId, each.configName)),
  ];
  const templates = [
    JSON.stringify([env, hostname, mounts]),
    ...files.map((file) => (file?.spec?.templating ? Buffer.from(file.spec.data).toString() : '')),
  ];
  return templates.some((text) => text.includes('{{') && text.includes('.Labels'));
}

export function findNetwork(view: ReadView, target: string): Network | undefined {
  return view.get('network', target) ?? view.byName('network', target);
}

function findFile(view: ReadView, kind: 'secret' | 'config', id: string, name: string) {
  return view.get(kind, id) ?? view.byName(kind, name);
}

/**
 * Requires the permission to use an object that a service refers to. A changed reference is detected by the object's
 * name, because clients send names where the store has ids.
 */
function use(kind: AccessKind, { name, labels }: Named): Finding[] {
  const object = { kind, name, labels };
  return [...workload(name), grant({ action: 'use', object }, `the ${kind} ${name}`)];
}
