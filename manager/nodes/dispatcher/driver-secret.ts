import { isShoalError, messageOf, ShoalError } from '../../../shared/errors.ts';
import type { DriverSecret, DriverSecretRequest } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import type { SecretSpec, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { asString, type JsonFields } from '../../../shared/json/fields.ts';
import { VERSION_OF_LABEL } from '../../../shared/labels/names.ts';
import { taskName } from '../../../shared/model/service/task-name.ts';
import { isWanted } from '../../../shared/model/service/task-state.ts';
import { MAX_DATA_BYTES } from '../../model/file-size-limits.ts';
import { isHeld } from '../../model/nodes/items.ts';
import type { ReadView } from '../../store/types.ts';

/**
 * Calls a plugin on this host. Throws ShoalError `not-found`, `unavailable`, or `failed-precondition` with the plugin's
 * error.
 */
export type PluginCall = (
  name: string,
  method: string,
  body: JsonFields,
  withinMs: number,
) => Promise<JsonFields>;

const ACTIVATE_MS = 5_000;
const RESPONSE_TIMEOUT_MS = 30_000;
/** Indexed by the protocol's numeric value in the plugin API. */
const PROTOCOLS = ['tcp', 'udp', 'sctp'];

/**
 * Fetches a secret's value for a task from its driver, using Docker's secret provider protocol. The value is not
 * cached. Throws ShoalError:
 * - `permission-denied` unless the task is meant to run on this node and uses the secret
 * - `unavailable` if a retry or another manager could succeed
 * - `failed-precondition` if the driver rejects the request
 */
export async function driverSecret(
  view: ReadView,
  call: PluginCall,
  nodeId: string,
  { taskId, secretId }: DriverSecretRequest,
): Promise<DriverSecret> {
  const task = view.get('task', taskId);
  const spec = view.get('secret', secretId)?.spec;
  const isUsed = task?.spec?.container?.secrets.some((each) => each.secretId === secretId);
  if (
    task?.nodeId !== nodeId ||
    !isHeld(task) ||
    !isWanted(task.desiredState) ||
    !isUsed ||
    !spec?.driver
  ) {
    throw new ShoalError(
      'permission-denied',
      `task ${taskId} is not running on node ${nodeId} or does not use the driver-backed secret ${secretId}`,
    );
  }
  try {
    return await callDriver(call, spec.driver.name, requestOf(view, spec, task));
  } catch (cause) {
    const why = `secret ${spec.name}: ${messageOf(cause)}`;
    if (isShoalError(cause, 'failed-precondition'))
      throw new ShoalError(cause.code, why, { cause });
    throw new ShoalError('unavailable', `${why}: run the plugin on the managers`, { cause });
  }
}

async function callDriver(
  call: PluginCall,
  plugin: string,
  request: JsonFields,
): Promise<DriverSecret> {
  const refused = (why: string) =>
    new ShoalError('failed-precondition', `plugin "${plugin}" ${why}`);
  const { Implements: kinds } = await call(plugin, 'Plugin.Activate', {}, ACTIVATE_MS);
  if (
    !Array.isArray(kinds) ||
    !kinds.some((kind) => asString(kind).toLowerCase() === 'secretprovider')
  ) {
    throw refused('is not a secret provider');
  }
  const answer = await call(plugin, 'SecretProvider.GetSecret', request, RESPONSE_TIMEOUT_MS);
  const text = asString(answer.Value).replaceAll(/[\r\n]/g, '');
  const value = Buffer.from(text, 'base64');
  if (value.toString('base64') !== text) throw refused('returned a value that is not base64');
  if (value.length === 0 || value.length >= MAX_DATA_BYTES.secret) {
    throw refused(
      `returned ${value.length} bytes: a secret must be 1 to ${MAX_DATA_BYTES.secret - 1} bytes long`,
    );
  }
  return { value, doNotReuse: answer.DoNotReuse === true };
}

function requestOf(view: ReadView, { name, labels }: SecretSpec, task: Task): JsonFields {
  const endpoint = view.get('service', task.serviceId)?.spec?.endpoint;
  return {
    // Drivers look up values by name, so use the original name, not the versioned one that a stack generates.
    SecretName: labels[VERSION_OF_LABEL] ?? name,
    SecretLabels: labels,
    ServiceID: task.serviceId,
    ServiceName: task.serviceName,
    ServiceLabels: task.serviceLabels,
    ServiceHostname: task.spec?.container?.hostname,
    TaskID: task.id,
    TaskName: taskName(task),
    TaskImage: task.spec?.container?.image,
    NodeID: task.nodeId,
    ServiceEndpointSpec: endpoint && {
      Mode: endpoint.mode === 'dnsrr' ? 1 : 0,
      Ports: endpoint.ports.map((port) => ({
        Name: port.name,
        Protocol: PROTOCOLS.indexOf(port.protocol || 'tcp'),
        TargetPort: port.targetPort,
        PublishedPort: port.publishedPort,
        PublishMode: port.publishMode === 'host' ? 1 : 0,
      })),
    },
  };
}
