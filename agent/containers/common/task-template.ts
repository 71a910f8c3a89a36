import { messageOf, ShoalError } from '../../../shared/errors.ts';
import {
  type Config,
  type ConfigSpec,
  type Secret,
  type ServiceSpec,
  Task,
} from '../../../shared/gen/shoal/v1/objects.ts';
import { slotText, taskName } from '../../../shared/model/service/task-name.ts';
import { templateError } from '../../../shared/template/error.ts';
import { expand } from '../../../shared/template/expand.ts';
import { type Functions, textArgument } from '../../../shared/template/functions.ts';
import { Fields } from '../../../shared/template/values.ts';

export type HostFacts = Readonly<{
  nodeId: string;
  hostname: string;
  architecture: string;
  os: string;
  /**
   * The address at which containers reach this host, including its published ports and processes that listen on all
   * addresses.
   */
  address: string;
}>;

/** Returns the fields available to templates, which are the same as in Swarm. */
export function templateData(task: Task, host: HostFacts): Fields {
  return new Fields({
    Service: new Fields({
      ID: task.serviceId,
      Name: task.serviceName,
      Labels: new Map(Object.entries(task.serviceLabels)),
    }),
    Node: new Fields({
      ID: host.nodeId,
      Hostname: host.hostname,
      Platform: new Fields({ Architecture: host.architecture, OS: host.os }),
    }),
    Task: new Fields({ ID: task.id, Name: taskName(task), Slot: slotText(task) }),
  });
}

/** Throws ShoalError `invalid-argument` if a template would cause every task of the service to be rejected. */
export function checkTemplates({ name, labels, task, preStart }: ServiceSpec): void {
  const { hostname = '', env = [], mounts = [] } = task?.container ?? {};
  // Expand the service's templates with placeholder values that are as long as the longest hostname, because a template
  // can take a substring of a value.
  const any = 'x'.repeat(64);
  const placeholders = () =>
    templateData(
      Task.fromPartial({
        id: any,
        nodeId: any,
        serviceId: any,
        serviceName: name || any,
        serviceLabels: labels,
      }),
      { nodeId: any, hostname: any, architecture: any, os: any, address: any },
    );
  let data: ReturnType<typeof templateData> | undefined;
  const check = (field: string, ...texts: string[]) => {
    if (!texts.some((text) => text.includes('{{'))) return;
    data ??= placeholders();
    try {
      for (const text of texts) expand(text, data);
    } catch (cause) {
      throw new ShoalError('invalid-argument', `cannot expand ${field}: ${messageOf(cause)}`, {
        cause,
      });
    }
  };
  check('the hostname', hostname);
  for (const entry of [...env, ...(preStart?.steps ?? []).flatMap((step) => step.env)])
    check(`the variable ${entry.split('=')[0]}`, entry);
  for (const { source, target, volume } of mounts) {
    const texts = [volume?.driverOptions ?? {}, volume?.labels ?? {}].flatMap(Object.values);
    check(`the mount ${target}`, source, target, ...texts);
  }
}

/** Looks up the secrets and configs assigned to this node by id. */
export type AssignedFiles = Readonly<{
  secret: (id: string) => Secret | undefined;
  config: (id: string) => Config | undefined;
}>;

/** The content of a secret or config. If `isSecret` is set, it contains secret data and must not be written to disk. */
export type FileContent = Readonly<{ data: Uint8Array; isSecret: boolean }>;

/**
 * Returns the contents of a task's secrets followed by its configs, in spec order. A config is left empty if `isNeeded` has
 * `false` at its position in the result.
 */
export function fileContents(
  task: Task,
  host: HostFacts,
  held: AssignedFiles,
  isNeeded: readonly boolean[] = [],
): FileContent[] {
  const { secrets = [], configs = [] } = task.spec?.container ?? {};
  return [
    ...secrets.map(({ secretId, secretName }) =>
      expanded('secret', secretName, held.secret(secretId), task, host, held),
    ),
    ...configs.map(({ configId, configName }, index) =>
      isNeeded[secrets.length + index] === false
        ? { data: new Uint8Array(), isSecret: false }
        : expanded('config', configName, held.config(configId), task, host, held),
    ),
  ];
}

function expanded(
  kind: 'secret' | 'config',
  name: string,
  file: Secret | Config | undefined,
  task: Task,
  host: HostFacts,
  held: AssignedFiles,
): FileContent {
  const { data, templating = '' } = specOf(kind, name, file);
  if (templating === '') return { data, isSecret: kind === 'secret' };
  if (templating !== 'golang') {
    throw new ShoalError('unimplemented', `${kind} ${name}: unknown template driver ${templating}`);
  }
  let isSecret = kind === 'secret';
  const context = templateData(task, host);
  const functions = functionsOf(task, context, held, () => {
    isSecret = true;
  });
  try {
    const text = expand(new TextDecoder().decode(data), context, functions);
    return { data: new TextEncoder().encode(text), isSecret };
  } catch (error) {
    if (!(error instanceof ShoalError)) throw error;
    throw new ShoalError(error.code, `cannot expand ${kind} ${name}: ${error.message}`, {
      cause: error,
    });
  }
}

/** Returns the spec of a secret or config. Throws ShoalError `unavailable` if this node has not received it yet. */
export function specOf(
  kind: 'secret' | 'config',
  name: string,
  file: Secret | Config | undefined,
): ConfigSpec {
  if (file?.spec !== undefined) return file.spec;
  throw new ShoalError('unavailable', `${kind} ${name} has not been delivered to this node yet`);
}

/**
 * Returns Swarm's template functions. `env` reads an environment variable of the service. `secret` and `config` read
 * one of the service's secrets or configs by its target name.
 */
function functionsOf(
  task: Task,
  context: Fields,
  held: AssignedFiles,
  usesSecret: () => void,
): Functions {
  const { env = [], secrets = [], configs = [] } = task.spec?.container ?? {};
  return {
    env: (name) => {
      const prefix = `${textArgument('env', name)}=`;
      const entry = env.find((each) => each.startsWith(prefix));
      return entry === undefined ? '' : expand(entry.slice(prefix.length), context);
    },
    secret: (target) => {
      const found = secrets.find(({ file, secretName }) => (file?.name || secretName) === target);
      if (found === undefined) throw templateError(`secret target ${String(target)} not found`);
      usesSecret();
      return decodeData(specOf('secret', found.secretName, held.secret(found.secretId)));
    },
    config: (target) => {
      const found = configs.find(({ file, configName }) => (file?.name || configName) === target);
      if (found === undefined) throw templateError(`config target ${String(target)} not found`);
      return decodeData(specOf('config', found.configName, held.config(found.configId)));
    },
  };
}

function decodeData({ data }: Readonly<{ data: Uint8Array }>): string {
  return new TextDecoder().decode(data);
}
