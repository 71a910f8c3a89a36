import { retryConflicts } from '../../../../shared/async/retry-conflicts.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import type { AutoscaleSpec } from '../../../../shared/gen/shoal/v1/autoscale.ts';
import type { Service } from '../../../../shared/gen/shoal/v1/objects.ts';
import { exact, maybe, textMap, texts } from '../../../../shared/json/codec.ts';
import { isObject } from '../../../../shared/json/fields.ts';
import { isKnownPrefix } from '../../../../shared/model/autoscale/keys.ts';
import { parseAutoscaleLabels } from '../../../../shared/model/autoscale/labels.ts';
import { parseSettings } from '../../../../shared/model/autoscale/settings.ts';
import { settingsOf } from '../../../../shared/model/autoscale/settings-of.ts';
import { type Call, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { autoscaleSpec } from '../json/autoscale.ts';
import { autoscalingJson } from '../json/autoscaling.ts';
import { changedSettings } from '../services/autoscale-change.ts';
import { autoscaleWarnings } from '../services/autoscale-warnings.ts';

type Deps = Pick<EngineDeps, 'access'>;

/** Routes that show a service's autoscaling state, and change its settings without sending the whole spec. */
export function autoscaleRoutes(deps: Deps): Route[] {
  return [
    ['GET /autoscale', (call) => list(deps, call)],
    ['GET /services/{id}/autoscale', (call) => inspect(deps, call)],
    ['POST /services/{id}/autoscale', (call) => change(deps, call)],
  ];
}

async function list(deps: Deps, call: Call): Promise<Reply> {
  const request = { services: [], records: isTrue(call.query.get('records')), replay: false };
  const { services } = await deps.access.control(call.caller).autoscaling(request, call.signal);
  return json(services.map(autoscalingJson));
}

async function inspect(deps: Deps, call: Call): Promise<Reply> {
  const replay = isTrue(call.query.get('replay'));
  const records = replay || call.query.get('records') === null || isTrue(call.query.get('records'));
  const history = isTrue(call.query.get('history')) || undefined;
  const sources = isTrue(call.query.get('sources')) || undefined;
  const request = { services: [call.params.id ?? ''], records, replay, history, sources };
  const { services } = await deps.access.control(call.caller).autoscaling(request, call.signal);
  const [only] = services;
  if (only === undefined) throw new HttpError(404, `service ${call.params.id} not found`);
  return json(autoscalingJson(only));
}

/**
 * The request has either the whole `Autoscale` field (null removes it), or settings to set and unset in the current
 * configuration.
 */
export const changeRequest = exact<{
  autoscale: AutoscaleSpec | undefined;
  set: { [key: string]: string };
  unset: string[];
}>({
  autoscale: ['Autoscale', maybe(autoscaleSpec)],
  set: ['Set', textMap],
  unset: ['Unset', texts],
});

async function change(deps: Deps, call: Call): Promise<Reply> {
  const body = await call.json();
  const { autoscale, set, unset } = changeRequest.decode(body, '');
  const names = isObject(body) ? Object.keys(body).map((name) => name.toLowerCase()) : [];
  const isWhole = names.includes('autoscale');
  if (isWhole === (names.includes('set') || names.includes('unset'))) {
    throw new HttpError(400, 'specify either Autoscale, or Set and Unset');
  }
  const control = deps.access.control(call.caller);
  // The autoscaler or another client can change the service between the read and the write.
  return await retryConflicts(async () => {
    const service = await control.get('service', call.params.id ?? '', call.signal);
    if (service.spec === undefined) throw new HttpError(404, 'the service has no spec');
    const wanted = isWhole ? autoscale : withChanges(service, set, unset);
    const spec = { ...service.spec, autoscale: wanted };
    const updated = await control.update(
      {
        id: service.id,
        version: service.meta?.version ?? 0,
        object: { kind: { $case: 'service', value: { ...service, spec } } },
        rollback: false,
        registryAuthFrom: '',
        removeAutoscale: wanted === undefined,
      },
      call.signal,
    );
    const after = updated.kind?.$case === 'service' ? updated.kind.value : service;
    const all = [
      ...(after.warnings?.texts ?? []),
      ...(autoscaleWarnings(spec, service, after) ?? []),
    ];
    return json({ Warnings: all.length === 0 ? null : all });
  });
}

function withChanges(
  { spec }: Service,
  set: Readonly<Record<string, string>>,
  unset: readonly string[],
): AutoscaleSpec | undefined {
  // Unsetting everything removes the field, so that the service's labels apply again.
  if (unset.includes('*') && Object.keys(set).length === 0) return undefined;
  const unknown = unset.find((key) => key !== '*' && !isKnownPrefix(key));
  if (unknown !== undefined) {
    throw new ShoalError('invalid-argument', `autoscale: cannot unset unknown setting ${unknown}`);
  }
  const labels = parseAutoscaleLabels(spec?.labels ?? {});
  const now = spec?.autoscale ?? (labels?.ok === true ? labels.spec : undefined);
  if (now !== undefined && !unset.includes('*')) checkInSettings(now);
  const result = parseSettings(changedSettings(now, set, unset));
  if (result.ok) return result.spec;
  const problems = result.errors.map(
    ({ key, message, meant }) =>
      `${key} ${message}${meant === undefined ? '' : `: did you mean ${meant}?`}`,
  );
  throw new ShoalError('invalid-argument', `autoscale: ${problems.join('; ')}`);
}

/**
 * Throws if the autoscaling spec cannot be expressed as key-value settings, because changing any setting would then
 * lose part of the spec.
 */
function checkInSettings(spec: AutoscaleSpec): void {
  const parsed = parseSettings(settingsOf(spec));
  if (parsed.ok && parsed.spec.metrics.length < spec.metrics.length) {
    throw new ShoalError(
      'invalid-argument',
      'autoscale: Set and Unset cannot be used, because this service has several metrics of the same type: send the complete Autoscale object',
    );
  }
}
