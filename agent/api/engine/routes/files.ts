import type { StoreObject } from '../../../../shared/gen/shoal/v1/objects.ts';
import { Config, Secret } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Reads } from '../../http/http.ts';
import { type Call, empty, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { configJson, configSpec, secretJson, secretSpec } from '../json/files.ts';
import { elementsText, jsonList } from '../lists/json-list.ts';
import { parseFilters, valuesIn } from '../query/filters.ts';
import { checkVersionGates } from '../version-gates.ts';
import { versionOf } from './common.ts';

type Deps = Pick<EngineDeps, 'access'>;

/** Routes for secrets and configs, which support the same operations. */
export function fileRoutes(deps: Deps): Route[] {
  return [
    ...routesOf(deps, {
      kind: 'secret',
      show: (object) => (object?.$case === 'secret' ? secretJson(object.value) : undefined),
      fromBody: (body, id) => ({
        $case: 'secret',
        value: Secret.fromPartial({ id, spec: secretSpec.decode(body, '') }),
      }),
    }),
    ...routesOf(deps, {
      kind: 'config',
      show: (object) => (object?.$case === 'config' ? configJson(object.value) : undefined),
      fromBody: (body, id) => ({
        $case: 'config',
        value: Config.fromPartial({ id, spec: configSpec.decode(body, '') }),
      }),
    }),
  ];
}

type Kind = Readonly<{
  kind: 'secret' | 'config';
  show(object: StoreObject['kind']): unknown;
  fromBody(body: unknown, id: string): Extract<StoreObject['kind'], { $case: 'secret' | 'config' }>;
}>;

function routesOf(deps: Deps, type: Kind): Route[] {
  const { kind } = type;
  const find = (call: Call, reads?: Reads) =>
    deps.access.control(call.caller, reads).get(kind, call.params.id ?? '');
  const shown = (value: unknown) => type.show({ $case: kind, value } as StoreObject['kind']);
  return [
    [`GET /${kind}s`, (call) => list(call)],
    [`POST /${kind}s/create`, create],
    [`GET /${kind}s/{id}`, async (call) => json(shown(await find(call, call.reads)))],
    [`POST /${kind}s/{id}/update`, update],
    [
      `DELETE /${kind}s/{id}`,
      async (call) => {
        const { id } = await find(call);
        await deps.access.control(call.caller).remove(kind, id, false);
        return empty(204);
      },
    ],
  ];

  async function list(call: Call): Promise<Reply> {
    const filters = parseFilters(call.query, ['id', 'name', 'names', 'label']);
    const request = {
      ids: valuesIn(filters, 'id'),
      names: valuesIn(filters, 'name'),
      exactNames: valuesIn(filters, 'names'),
      labels: valuesIn(filters, 'label'),
    };
    const control = deps.access.control(call.caller, call.reads);
    return jsonList(control.listParts(kind, request, call.signal), ({ entries, decode }) =>
      elementsText(entries.map((entry) => shown(decode(entry)))),
    );
  }

  async function create(call: Call): Promise<Reply> {
    const object = { kind: type.fromBody(await call.json(), '') };
    const control = deps.access.control(call.caller);
    await checkVersionGates(control, kind, object.kind.value.spec);
    const created = await control.create(object);
    return json({ ID: created.kind?.value.id ?? '' }, 201);
  }

  async function update(call: Call): Promise<Reply> {
    const body = await call.json();
    type.fromBody(body, ''); // Validate the body first, so that its errors take precedence over "not found".
    const version = versionOf(call, kind);
    const { id, spec: before } = await find(call);
    const object = { kind: type.fromBody(body, id) };
    const request = { id, version, object, rollback: false, registryAuthFrom: '' };
    const control = deps.access.control(call.caller);
    await checkVersionGates(control, kind, object.kind.value.spec, before);
    await control.update(request);
    return empty();
  }
}
