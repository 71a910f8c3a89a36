import { isShoalError } from '../../../../shared/errors.ts';
import { CheckedChange } from '../../../../shared/gen/shoal/v1/control.ts';
import { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { type Call, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { configSpec, secretSpec } from '../json/files.ts';
import { clusterNetworkSpec, networkRequest } from '../json/network.ts';
import { withStoredParts } from '../json/service-defaults.ts';
import type { ControlClient } from '../types.ts';
import { HostPortCheck, type HostPortDeps } from './host-ports.ts';
import { checkedServiceSpec } from './services.ts';
import { volumeCreate } from './volumes.ts';

/** The dry run of a whole deployment, which is not in Docker's API. */
export function checkChangeRoutes(deps: HostPortDeps): Route[] {
  return [['POST /services/check', (call) => check(deps, call)]];
}

async function check(deps: HostPortDeps, call: Call): Promise<Reply> {
  const body = await call.json();
  const given = isObject(body) ? body.Changes : undefined;
  if (!Array.isArray(given)) throw new HttpError(400, 'Changes must be an array');
  const control = deps.access.control(call.caller);
  const errors: { Index: number; Message: string }[] = [];
  const decoded: { index: number; change: CheckedChange }[] = [];
  for (const [index, each] of given.entries()) {
    try {
      decoded.push({ index, change: await changeOf(control, each, call.signal) });
    } catch (error) {
      const isRefusal =
        error instanceof HttpError ? error.status < 500 : isShoalError(error, 'invalid-argument');
      if (!isRefusal || !(error instanceof Error)) throw error;
      errors.push({ Index: index, Message: error.message });
    }
  }
  const checked = await control.checkChanges(
    decoded.map(({ change }) => change),
    call.signal,
  );
  for (const { index, message } of checked.errors)
    errors.push({ Index: decoded[index]?.index ?? index, Message: message });
  const refused = new Set(errors.map(({ Index }) => Index));
  const ports = new HostPortCheck(deps, call);
  for (const { index, change } of decoded.filter(({ index }) => !refused.has(index))) {
    const Message = await portRefusal(ports, control, change, call.signal);
    if (Message !== undefined) errors.push({ Index: index, Message });
  }
  return json({ Errors: errors.sort((a, b) => a.Index - b.Index), Features: checked.features });
}

/** The managers accept a port of a host's program, as Swarm does, so only this dry run rejects it. */
async function portRefusal(
  ports: HostPortCheck,
  control: ControlClient,
  { kind }: CheckedChange,
  signal: AbortSignal,
): Promise<string | undefined> {
  const object = kind?.$case === 'remove' ? undefined : kind?.value.object?.kind;
  const spec = object?.$case === 'service' ? object.value.spec : undefined;
  if (!spec?.endpoint?.ports.length) return undefined;
  const stored =
    kind?.$case === 'update' ? await control.get('service', kind.value.id, signal) : undefined;
  return ports.refusal(spec, stored?.spec);
}

async function changeOf(
  control: ControlClient,
  given: unknown,
  signal: AbortSignal,
): Promise<CheckedChange> {
  const { Action, Name, Body } = isObject(given) ? given : ({} as Record<string, unknown>);
  const name = typeof Name === 'string' ? Name : '';
  const create = (object: StoreObject): CheckedChange => ({
    kind: { $case: 'create', value: { object } },
  });
  switch (Action) {
    case 'create-network': {
      const request = networkRequest.decode(Body, '');
      return create(
        StoreObject.fromPartial({
          kind: { $case: 'network', value: { spec: clusterNetworkSpec(request) } },
        }),
      );
    }
    case 'create-secret':
      return create(
        StoreObject.fromPartial({
          kind: { $case: 'secret', value: { spec: secretSpec.decode(Body, '') } },
        }),
      );
    case 'create-config':
      return create(
        StoreObject.fromPartial({
          kind: { $case: 'config', value: { spec: configSpec.decode(Body, '') } },
        }),
      );
    case 'create-volume': {
      const { cluster, ...wanted } = volumeCreate.decode(Body, '');
      return create(
        StoreObject.fromPartial({
          kind: { $case: 'volume', value: { spec: { ...cluster, ...wanted } } },
        }),
      );
    }
    case 'create-service':
      return create(
        StoreObject.fromPartial({
          kind: { $case: 'service', value: { spec: checkedServiceSpec(Body) } },
        }),
      );
    case 'update-service': {
      const stored = await control.get('service', name, signal);
      const { id } = stored;
      const spec = withStoredParts(checkedServiceSpec(Body), stored);
      const object = { kind: { $case: 'service' as const, value: { id, spec } } };
      return CheckedChange.fromPartial({ kind: { $case: 'update', value: { id, object } } });
    }
    case 'remove-service':
      return CheckedChange.fromPartial({
        kind: { $case: 'remove', value: { kind: 'service', id: name } },
      });
    default:
      throw new HttpError(400, `unknown action ${JSON.stringify(Action)}`);
  }
}
