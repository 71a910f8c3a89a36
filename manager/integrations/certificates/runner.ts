import { KeyedWorkers, type Worker } from '../../../shared/async/keyed-workers.ts';
import { sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { AcmeSettings } from '../../../shared/gen/shoal/v1/certificates.ts';
import type { RouteCertificate } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { routesOfSpec } from '../../../shared/model/http/service-routes.ts';
import { type LoopBody, type Round, runLeaderLoop } from '../../model/loop/loop.ts';
import { acmeSettingsOf } from '../../model/routes/certificates.ts';
import type { Change, ChangeBatch } from '../../store/types.ts';
import { Accounts } from './account.ts';
import { ChallengeTargets } from './challenge-target.ts';
import { DnsChallenges } from './dns-challenge.ts';
import { declaredHosts, namesOfNode, reservedNames } from './names.ts';
import { type OrderDeps, runOrder } from './order.ts';
import { isOrderActive, MAX_ACTIVE_ORDERS, planCertificates } from './plan.ts';
import { settingsKey } from './record.ts';
import { RenewalChecks } from './renewal-checks.ts';
import type { OpenAcme } from './types.ts';
import { updateStored } from './update.ts';

/** Deadlines can be months away, and timers accept at most 2^31 ms. */
const MAX_SLEEP_MS = 3_600_000;
/** Pause before a job is restarted after it failed to write to the store. */
const RESTART_PAUSE_MS = 1_000;

export type CertificateDeps = OrderDeps & Readonly<{ openAcme: OpenAcme }>;

/** Runs the leader loop that keeps a certificate for each host name of the routes, until `signal` aborts. */
export async function runCertificates(deps: CertificateDeps, signal: AbortSignal): Promise<void> {
  const loop = new CertificateLoop(deps, signal);
  try {
    await runLeaderLoop(deps, loop, signal);
  } finally {
    await loop.jobsDone();
  }
}

/** The work for one host. `key` identifies the order and its settings, and is empty for a cleanup of TXT records. */
type Job = Worker & Readonly<{ key: string; cancel: AbortController }>;

class CertificateLoop implements LoopBody {
  readonly name = 'certificates';
  readonly #deps: CertificateDeps;
  readonly #signal: AbortSignal;
  readonly #accounts: Accounts;
  readonly #renewalChecks: RenewalChecks;
  readonly #challenges: DnsChallenges;
  readonly #targets: ChallengeTargets;
  readonly #jobs: KeyedWorkers<Job>;
  /** The private key of the order that each host had when this leader last could have sent a request for it. */
  readonly #attempted = new Map<string, string>();
  /** Cached results of `declaredHosts` and `reservedNames`. */
  #hosts: ReadonlyMap<string, string> | undefined;
  #reserved: ReadonlySet<string> | undefined;
  #wake: () => void = () => undefined;

  constructor(deps: CertificateDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
    this.#jobs = new KeyedWorkers(deps.clock, signal);
    this.#accounts = new Accounts(deps, signal);
    this.#renewalChecks = new RenewalChecks(deps, signal);
    this.#challenges = new DnsChallenges(deps);
    this.#targets = new ChallengeTargets(deps, signal, () => this.#wake());
  }

  start(wake: () => void): void {
    this.#wake = wake;
    for (const { id, order } of this.#deps.store.all('certificate')) {
      if (order !== undefined) this.#attempted.set(id, order.keyPem);
    }
  }

  onCommit({ changes }: ChangeBatch): boolean {
    let isAffected = false;
    for (const change of changes) isAffected = this.#track(change) || isAffected;
    return isAffected;
  }

  decide(): Round {
    const { store, clock, random, tools } = this.#deps;
    this.#hosts ??= declaredHosts(store);
    if (this.#hosts.size > 0) this.#reserved ??= reservedNames(store);
    this.#targets.startRound(this.#hosts);
    const nowMs = clock.now();
    const { actions, wakeAtMs } = planCertificates({
      view: store,
      hosts: this.#hosts,
      reserved: this.#reserved ?? new Set(),
      answering: (host) => this.#targets.answering(host),
      nowMs,
      random,
      tools,
    });
    const lookupInMs = this.#targets.dueAtMs - clock.monotonicMs();
    const wakeInMs = Math.min((wakeAtMs ?? Infinity) - nowMs, lookupInMs);
    return {
      units: actions.map((action) => [action]),
      wakeInMs: wakeInMs === Infinity ? undefined : Math.min(MAX_SLEEP_MS, wakeInMs),
    };
  }

  /** Cancels the jobs of orders that are no longer stored, and starts the jobs that the stored records need. */
  committed(): boolean {
    const { store, clock } = this.#deps;
    const settings = acmeSettingsOf(store);
    for (const [host, { key, cancel }] of this.#jobs) {
      if (key !== '' && key !== jobKey(store.get('certificate', host), settings)) cancel.abort();
    }
    const nowMs = clock.now();
    const isPaused = (store.get('issuer', settings?.directory ?? '')?.pausedUntilMs ?? 0) > nowMs;
    for (const record of store.all('certificate')) {
      if (this.#jobs.size >= 2 * MAX_ACTIVE_ORDERS) break;
      const { id: host, order, staleTxt } = record;
      if (this.#jobs.has(host)) continue;
      if (staleTxt.length > 0) {
        this.#startJob(host, '', (signal) => this.#cleanUp(record, signal));
      } else if (
        order &&
        settings?.directory === order.directory &&
        !isPaused &&
        isOrderActive(record, nowMs)
      ) {
        const isNew = this.#attempted.get(host) !== order.keyPem;
        this.#attempted.set(host, order.keyPem);
        const job = { host, order, settings, isNew, challenges: this.#challenges };
        this.#startJob(host, jobKey(record, settings), (signal) =>
          runOrder(this.#deps, this.#accounts, { ...job, signal }),
        );
      }
    }
    this.#renewalChecks.schedule();
    return false;
  }

  /** Every round plans all hosts, so the next round repeats the work. */
  failed(): void {
    this.#hosts = undefined;
  }

  async jobsDone(): Promise<void> {
    await this.#renewalChecks.close();
    await this.#targets.close();
    await this.#jobs.exited();
  }

  #track(change: Change): boolean {
    switch (change.table) {
      case 'service': {
        const before = routesOfSpec(change.previous?.spec);
        const after = routesOfSpec(change.action === 'remove' ? undefined : change.object.spec);
        if (sameValue(before, after)) return false;
        this.#hosts = undefined;
        return true;
      }
      case 'node': {
        const hostname = change.object.description?.hostname;
        if (change.action === 'update' && hostname === change.previous?.description?.hostname)
          return false;
        this.#reserved = undefined;
        return [change.object, change.previous ?? change.object]
          .flatMap(namesOfNode)
          .some((name) => this.#hosts?.has(name) ?? true);
      }
      case 'certificate':
        if (change.action === 'remove' || change.object.order === undefined) {
          this.#attempted.delete(change.object.id);
        }
        return true;
      case 'secret':
        return this.#hosts?.size !== 0;
      default:
        return change.table === 'cluster' || change.table === 'issuer';
    }
  }

  #startJob(host: string, key: string, work: (signal: AbortSignal) => Promise<void>): void {
    const { clock, log } = this.#deps;
    const cancel = new AbortController();
    const signal = AbortSignal.any([this.#signal, cancel.signal]);
    const step = async () => {
      await work(signal)
        .catch((error) => {
          signal.throwIfAborted();
          log.warn('failed to store the progress of a certificate order', {
            host,
            error: messageOf(error),
          });
          return sleep(clock, RESTART_PAUSE_MS, signal);
        })
        .catch(() => log.debug('a certificate order was cancelled', { host }));
      return undefined;
    };
    this.#jobs.request(host, () => ({ key, cancel, step, onExit: () => this.#wake() }));
  }

  async #cleanUp({ id, staleTxt }: RouteCertificate, signal: AbortSignal): Promise<void> {
    for (const value of staleTxt) await this.#challenges.remove(id, value, signal);
    await updateStored(
      this.#deps,
      ['certificate', id],
      (stored) => ({
        ...stored,
        staleTxt: stored.staleTxt.filter((value) => !staleTxt.includes(value)),
      }),
      signal,
    );
  }
}

function jobKey(record: RouteCertificate | undefined, settings: AcmeSettings | undefined): string {
  return record?.order && settings ? record.order.keyPem + settingsKey(settings) : '';
}
