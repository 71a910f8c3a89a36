import type { CreatedReleaseJson } from '../../../../shared/docker/api/release.ts';
import { digestOfName } from '../../../../shared/docker/reference.ts';
import { ReleaseStatus, type ServiceChange } from '../../../../shared/gen/shoal/v1/releases.ts';
import { routesOfSpec } from '../../../../shared/model/http/service-routes.ts';
import { DEFAULT_RELEASE_TIMEOUT_MS } from '../../../../shared/project/steps/release-limits.ts';
import { type Call, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import {
  type ChangeBody,
  type CommonBody,
  deploymentBody,
  factsJson,
  releaseJson,
  rollbackBody,
  stackSourceOf,
} from '../json/release.ts';
import { withStoredParts } from '../json/service-defaults.ts';
import { addedHostNames } from '../services/host-name-warnings.ts';
import { dnsWarnings } from './dns-warnings.ts';
import { proxyWarnings } from './proxy-warnings.ts';
import { preparedSpec } from './services.ts';
import { stackDataRoutes } from './stack-data.ts';
import { stackValueRoutes } from './stack-values.ts';

type Deps = Pick<EngineDeps, 'resolveName' | 'access' | 'clock' | 'images' | 'log' | 'membership'>;

/** Routes for the releases of stacks. Docker has no equivalent. */
export function releaseRoutes(deps: Deps): Route[] {
  return [
    ['GET /stacks/{name}/releases', async (call) => json(await list(deps, call, 0))],
    ['GET /stacks/{name}/releases/{number}', (call) => inspect(deps, call)],
    ['POST /stacks/{name}/releases', (call) => deploy(deps, call)],
    ['POST /stacks/{name}/check', (call) => check(deps, call)],
    ['POST /stacks/{name}/rollback', (call) => rollBack(deps, call)],
    ['POST /stacks/{name}/cancel', (call) => cancel(deps, call)],
    ['POST /stacks/{name}/prune', (call) => prune(deps, call)],
    ['DELETE /stacks/{name}/releases', (call) => remove(deps, call)],
    ...stackDataRoutes(deps),
    ...stackValueRoutes(deps),
  ];
}

async function list({ access }: Deps, { caller, params, query, signal }: Call, number: number) {
  const withSpecs = isTrue(query.get('specs'));
  // The sources of a whole history could exceed the size limit of a response.
  const withSource = number !== 0 && isTrue(query.get('source'));
  const request = { stack: params.name ?? '', number, withSpecs, withSource };
  const { releases } = await access.control(caller).listReleases(request, signal);
  return releases.map(releaseJson);
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const { name, number = '' } = call.params;
  if (!/^[1-9]\d{0,14}$/.test(number))
    throw new HttpError(400, `invalid release "${number}": expected a positive number`);
  const [release] = await list(deps, call, Number(number));
  if (release === undefined)
    throw new HttpError(404, `release ${number} of stack ${name} not found`);
  return json(release);
}

async function deploy(deps: Deps, call: Call): Promise<Reply> {
  const body = deploymentBody.decode(await call.json(), '');
  const preconditions = preconditionsOf(call);
  const changes: ServiceChange[] = [];
  const warnings = new Set<string>();
  const hostNames: string[] = [];
  for (const given of body.changes)
    changes.push(await changeOf(deps, call, given, warnings, hostNames));
  const plan = { $case: 'deployment', value: { ...body, ...preconditions, changes } } as const;
  const request = {
    ...commonOf(call, body),
    plan,
    source: body.source && stackSourceOf(body.source),
  };
  const digests = await digestsOf(deps, call, changes, body.watched);
  const { release } = await deps.access.control(call.caller).createRelease(request, call.signal);
  await deps.images.submitted(digests);
  const routed = changes.find(({ spec }) => spec && routesOfSpec(spec).length > 0)?.spec;
  const Warnings = [
    ...warnings,
    ...(routed ? await proxyWarnings(deps, routed, call) : []),
    ...(await dnsWarnings(deps, hostNames, call)),
  ];
  return created({ ...(release && { Release: releaseJson(release) }), Warnings });
}

/** The preconditions are query parameters, because a daemon of 0.7.0 rejects a body with unknown fields. */
function preconditionsOf({ query }: Call) {
  const after = query.get('after');
  if (after !== null && !/^\d{1,15}$/.test(after))
    throw new HttpError(400, `invalid parameter after "${after}": expected a release number or 0`);
  return {
    afterRelease: after === null ? undefined : Number(after),
    prunes: isTrue(query.get('prune')),
  };
}

/** Returns the digests of a deployment's images. The client also builds those of the services that it only watches. */
async function digestsOf(
  { access }: Deps,
  { caller, signal }: Call,
  changes: readonly ServiceChange[],
  watched: readonly string[],
): Promise<string[]> {
  const exactNames = watched.filter((name) => !changes.some((change) => change.name === name));
  const kept =
    exactNames.length === 0
      ? []
      : (await access.control(caller).list('service', { exactNames }, signal)).objects;
  return [...changes, ...kept].flatMap(
    ({ spec }) => digestOfName(spec?.task?.container?.image ?? '') ?? [],
  );
}

/** Prepares a spec as the creation or update of a single service does. Adds the warnings about its image, and its new host names. */
async function changeOf(
  deps: Deps,
  call: Call,
  { action, name, spec: given, registryAuth }: ChangeBody,
  warnings: Set<string>,
  hostNames: string[],
): Promise<ServiceChange> {
  if (given === undefined) return { action, name, spec: undefined };
  const { caller, signal } = call;
  const before =
    action === 'update'
      ? await deps.access.control(caller).get('service', name, signal)
      : undefined;
  const request = { caller, signal, headers: { 'x-registry-auth': registryAuth } };
  const prepared = await preparedSpec(deps, given, request, before?.spec);
  for (const warning of prepared.warnings) warnings.add(warning);
  hostNames.push(...addedHostNames(given, before?.spec));
  return { action, name, spec: before ? withStoredParts(prepared.spec, before) : prepared.spec };
}

async function rollBack({ access }: Deps, call: Call): Promise<Reply> {
  const body = rollbackBody.decode(await call.json(), '');
  const plan = { $case: 'rollback', value: body } as const;
  const request = { ...commonOf(call, body), plan, source: undefined };
  const { release, refusals, facts } = await access
    .control(call.caller)
    .createRelease(request, call.signal);
  return created({
    ...(release && { Release: releaseJson(release) }),
    Warnings: [],
    ...(refusals.length > 0 && { Refusals: refusals }),
    ...(facts && { Facts: factsJson(facts) }),
  });
}

function commonOf(
  { params }: Call,
  { note, timeoutMs, allowDowntime, allowDestructive, keepData }: CommonBody,
) {
  return {
    stack: params.name ?? '',
    note,
    allowDowntime,
    allowDestructive,
    keepData,
    timeoutMs: timeoutMs ?? DEFAULT_RELEASE_TIMEOUT_MS,
    addsStepTimeouts: timeoutMs === undefined,
  };
}

async function check({ access }: Deps, call: Call): Promise<Reply> {
  const body = deploymentBody.decode(await call.json(), '');
  const control = access.control(call.caller);
  // As in a deployment, the default values that the client sends back must not look like a change.
  const exactNames = body.changes.flatMap(({ action, name }) => (action === 'update' ? name : []));
  const stored =
    exactNames.length > 0
      ? (await control.list('service', { exactNames }, call.signal)).objects
      : [];
  const byName = new Map(stored.map((service) => [service.spec?.name, service]));
  const changes = body.changes.map((change) => {
    const before = byName.get(change.name);
    return before && change.spec
      ? { ...change, spec: withStoredParts(change.spec, before) }
      : change;
  });
  const request = { ...commonOf(call, body), deployment: { ...body, changes } };
  const { refusals, warnings, facts } = await control.checkDeployment(request, call.signal);
  return json({
    Refusals: refusals,
    Warnings: warnings,
    ...(facts && { Facts: factsJson(facts) }),
  });
}

async function cancel({ access }: Deps, { caller, params, signal }: Call): Promise<Reply> {
  const { release } = await access.control(caller).cancelRelease(params.name ?? '', signal);
  return json(releaseJson(release ?? ReleaseStatus.create()));
}

async function prune({ access }: Deps, { caller, params, query, signal }: Call): Promise<Reply> {
  const keep = query.get('keep') ?? '';
  if (!/^[1-9]\d{0,5}$/.test(keep))
    throw new HttpError(400, `invalid parameter keep "${keep}": expected a positive number`);
  const request = { stack: params.name ?? '', keep: Number(keep) };
  return json({ Removed: (await access.control(caller).pruneReleases(request, signal)).removed });
}

const created = (body: CreatedReleaseJson): Reply => json(body);

async function remove({ access }: Deps, { caller, params, signal }: Call): Promise<Reply> {
  const { removed } = await access.control(caller).removeReleases(params.name ?? '', signal);
  return json({ Removed: removed });
}
