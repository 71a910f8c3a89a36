import { isFuture } from '../../../shared/clock-steps.ts';
import type { AcmeSettings } from '../../../shared/gen/shoal/v1/certificates.ts';
import { CertificateIssuer, RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import type { StoreAction } from '../../../shared/gen/shoal/v1/store.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isLetsEncrypt } from '../../../shared/model/http/acme.ts';
import { chainPem, signingRoot } from '../../model/nodes/trust.ts';
import { acmeSettingsOf, INGRESS_CA_ID } from '../../model/routes/certificates.ts';
import { createAction, removeAction, updateAction } from '../../store/tables.ts';
import type { ReadView } from '../../store/types.ts';
import { ACCOUNT_ORDERS, ACCOUNT_RETRIES, ACCOUNT_WINDOW_MS } from './limits.ts';
import { type HostFacts, planHost, planUnusedHost } from './plan-host.ts';
import { withoutFutureTimes } from './record.ts';

/** Maximum number of records that one round changes. Issuing a certificate blocks the leader for about a millisecond. */
const MAX_CHANGES = 50;
/** Maximum number of orders that are in progress and not paused. */
export const MAX_ACTIVE_ORDERS = 32;
const ACCOUNT_LIMIT = `rate limit: the account is close to the number of orders that Let's Encrypt allows in 3 hours`;
const ACCOUNT_PAUSED = 'rate limit: the certificate authority has asked the account to wait';

export type PlanInput = Omit<HostFacts, 'view' | 'settings' | 'ingressCa'> &
  Readonly<{
    view: ReadView;
    /** The result of `declaredHosts`. */
    hosts: ReadonlyMap<string, string>;
  }>;

export type Plan = Readonly<{
  actions: readonly StoreAction[];
  /** When to plan again if the store does not change. Every write changes the store, and so causes another round. */
  wakeAtMs: number | undefined;
}>;

/** Returns the next writes towards a valid certificate for every host. Starting an order only stores its intent. */
export function planCertificates(input: PlanInput): Plan {
  const { view, hosts, nowMs } = input;
  const settings = acmeSettingsOf(view);
  const ofIssuers = [
    ...planIngressCa(input),
    ...planAccounts(input, settings),
    ...planPause(input, settings),
  ];
  if (ofIssuers.length > 0) return { actions: ofIssuers, wakeAtMs: undefined };

  const facts = { ...input, settings, ingressCa: view.get('issuer', INGRESS_CA_ID) };
  const actions: StoreAction[] = [];
  const waiting: RouteCertificate[] = [];
  let wakeAtMs = Number.POSITIVE_INFINITY;
  const wakeAt = (atMs: number) => {
    if (atMs > nowMs) wakeAtMs = Math.min(wakeAtMs, atMs);
  };
  for (const id of new Set([
    ...hosts.keys(),
    ...Array.from(view.all('certificate'), ({ id }) => id),
  ])) {
    const stored = view.get('certificate', id);
    const secret = hosts.get(id);
    const record = withoutFutureTimes(stored ?? RouteCertificate.fromPartial({ id }), nowMs);
    const plan =
      secret === undefined ? planUnusedHost(record, facts) : planHost(record, secret, facts);
    plan.wakeAtMs.forEach(wakeAt);
    const { record: next, needsOrder } = plan;
    if (next && needsOrder && stored && next.local === stored.local) waiting.push(next);
    else actions.push(...changeOf(view, id, next));
    if (actions.length >= MAX_CHANGES) return { actions, wakeAtMs: undefined };
  }
  if (settings !== undefined) {
    for (const next of admitOrders(input, settings, waiting, wakeAt)) {
      actions.push(...changeOf(view, next.id, next));
    }
  }
  return { actions, wakeAtMs: Number.isFinite(wakeAtMs) ? wakeAtMs : undefined };
}

function changeOf(view: ReadView, id: string, next: RouteCertificate | undefined): StoreAction[] {
  const stored = view.get('certificate', id);
  if (next === undefined) return [removeAction('certificate', id, stored?.meta?.version)];
  if (stored === undefined) return [createAction('certificate', next)];
  return sameValue(stored, next) ? [] : [updateAction('certificate', next)];
}

/** Starts orders as far as the account's limits allow. Hosts without failures come first, and among them renewals. */
function* admitOrders(
  { view, nowMs, tools }: PlanInput,
  { directory }: AcmeSettings,
  waiting: readonly RouteCertificate[],
  wakeAt: (atMs: number) => void,
): Generator<RouteCertificate> {
  const pausedUntilMs = view.get('issuer', directory)?.pausedUntilMs ?? 0;
  wakeAt(pausedUntilMs);
  if (waiting.length === 0) return;
  const isLimited = isLetsEncrypt(directory);
  let [active, recent] = [0, 0];
  for (const record of view.all('certificate')) {
    if (isOrderActive(record, nowMs)) active += 1;
    // An order can reach the CA at any time before its attempt ends, or before it is paused with a URL.
    const { order, failure } = record;
    const createdByMs = order?.url && order.retries > 0 && failure ? failure.atMs : nowMs;
    for (const attempt of isLimited ? record.attempts : []) {
      const freeAtMs = (attempt.endedAtMs || createdByMs) + ACCOUNT_WINDOW_MS;
      if (attempt.directory !== directory || freeAtMs <= nowMs) continue;
      recent += 1;
      wakeAt(freeAtMs);
    }
  }
  const failures = ({ failure }: RouteCertificate) => failure?.count ?? 0;
  const expiry = ({ acme }: RouteCertificate) => acme?.notAfterMs ?? Number.MAX_SAFE_INTEGER;
  const sorted = waiting.toSorted(
    (a, b) => failures(a) - failures(b) || expiry(a) - expiry(b) || (a.id < b.id ? -1 : 1),
  );
  for (const record of sorted) {
    const isRetry = failures(record) > 0;
    if (pausedUntilMs > nowMs) {
      yield { ...record, blocked: ACCOUNT_PAUSED, blockedUntilMs: pausedUntilMs };
    } else if (isLimited && recent >= (isRetry ? ACCOUNT_RETRIES : ACCOUNT_ORDERS)) {
      yield { ...record, blocked: ACCOUNT_LIMIT };
    } else if (active >= (isRetry ? MAX_ACTIVE_ORDERS / 2 : MAX_ACTIVE_ORDERS)) {
      yield record;
    } else {
      active += 1;
      recent += 1;
      const started = { directory, startedAtMs: nowMs };
      yield {
        ...record,
        order: { ...started, keyPem: tools.createKey(), url: '', challenge: undefined, retries: 0 },
        attempts: [...record.attempts, { ...started, endedAtMs: 0, issued: false }],
        renewalRequested: false,
      };
    }
  }
}

/** Reports whether a host has an order that is not waiting for a retry. */
export function isOrderActive({ order, failure }: RouteCertificate, nowMs: number): boolean {
  return order !== undefined && (order.retries === 0 || (failure?.retryAtMs ?? 0) <= nowMs);
}

/** Creates the ingress CA with the first route, and replaces it when the cluster's signing root changes. */
function planIngressCa({ view, hosts, tools, nowMs }: PlanInput): StoreAction[] {
  const stored = view.get('issuer', INGRESS_CA_ID);
  const { rootCa, spec } = view.cluster() ?? {};
  if (hosts.size === 0 || rootCa === undefined) {
    // Clients trust a self-signed CA directly, so it must survive the removal of the last route.
    return stored === undefined || stored.selfSigned ? [] : [removeAction('issuer', stored.id)];
  }
  const root = signingRoot(rootCa);
  const isExternal = root.keyPem === '' || (spec?.externalCas.length ?? 0) > 0;
  const selfSigned = isExternal || !tools.allowsIntermediate(root.certificatePem);
  if (stored?.clusterRootPem === root.certificatePem && stored.selfSigned === selfSigned) return [];
  const ca = tools.createCa(selfSigned ? undefined : root, nowMs);
  const issuer = CertificateIssuer.fromPartial({
    id: INGRESS_CA_ID,
    meta: stored?.meta,
    keyPem: ca.keyPem,
    chainPem: ca.certificatePem + (selfSigned ? '' : chainPem(rootCa, nowMs)),
    clusterRootPem: root.certificatePem,
    selfSigned,
  });
  return [(stored === undefined ? createAction : updateAction)('issuer', issuer)];
}

/** Stores the account key before its first use, and deletes an account once no setting or certificate refers to it. */
function planAccounts(
  { view, hosts, tools }: PlanInput,
  settings: AcmeSettings | undefined,
): StoreAction[] {
  const actions: StoreAction[] = [];
  for (const { id } of view.all('issuer')) {
    if (id === INGRESS_CA_ID || id === settings?.directory) continue;
    const isUsed = [...view.all('certificate')].some(({ acme }) => acme?.origin === id);
    if (!isUsed) actions.push(removeAction('issuer', id));
  }
  if (
    settings !== undefined &&
    hosts.size > 0 &&
    view.get('issuer', settings.directory) === undefined
  ) {
    const account = { id: settings.directory, keyPem: tools.createKey() };
    actions.push(createAction('issuer', CertificateIssuer.fromPartial(account)));
  }
  return actions;
}

/** Restarts a pause of the account that was recorded while the clock was ahead. */
function planPause({ view, nowMs }: PlanInput, settings: AcmeSettings | undefined): StoreAction[] {
  const account = settings && view.get('issuer', settings.directory);
  const writtenMs = account?.meta?.updatedAtMs ?? 0;
  if (account === undefined || account.pausedUntilMs <= nowMs || !isFuture(writtenMs, nowMs))
    return [];
  const pausedUntilMs = nowMs + Math.max(0, account.pausedUntilMs - writtenMs);
  return [updateAction('issuer', { ...account, pausedUntilMs })];
}
