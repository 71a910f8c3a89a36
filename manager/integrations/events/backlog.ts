import type { Alert } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ChangeBatch, ReadView } from '../../store/types.ts';
import { type AlertFilter, alertChangeOf, isCritical, matches } from './alert-changes.ts';
import { type Deployment, deploymentOf } from './deployments.ts';
import type { Notice, Report } from './messages/message.ts';

/** Maximum number of waiting notices, in addition to one for each active alert. */
const MAX_NOTICES = 10_000;
/** Maximum number of waiting deployments. The oldest ones are dropped. */
const MAX_DEPLOYMENTS = 1_000;

/** The id of a sink's config, and the filter of the sink. */
type Recipient = Readonly<{ id: string; filter: AlertFilter }>;

/** The changes of alerts and the deployments that one sink has not received yet. */
export class Backlog {
  readonly #view: Pick<ReadView, 'all' | 'count'>;
  readonly #sink: Recipient;
  #notices: Notice[] = [];
  #deployments: Deployment[] = [];
  #hasGap = false;
  #isSending = false;
  #index: number;

  constructor(view: Pick<ReadView, 'all' | 'count'>, sink: Recipient, index: number) {
    this.#view = view;
    this.#sink = sink;
    this.#index = index;
  }

  /** The index of the last Raft entry that was added. */
  get index(): number {
    return this.#index;
  }

  /** Whether the sink has received everything up to `index`. */
  get isDone(): boolean {
    return !this.hasAlerts && this.#deployments.length === 0 && !this.#isSending;
  }

  /** Whether anything other than a deployment is waiting. */
  get hasAlerts(): boolean {
    return this.#notices.length > 0 || this.#hasGap;
  }

  /** Whether a waiting notice is about a critical alert. */
  get hasCritical(): boolean {
    return this.#notices.some(({ alert }) => isCritical(alert));
  }

  /** Adds the changes of one Raft entry, and returns the new notices. */
  add({ index, changes, atMs }: ChangeBatch): Notice[] {
    this.#index = index;
    for (const one of changes) {
      const deployment = deploymentOf(one, this.#sink.filter);
      if (deployment)
        this.#deployments = [...this.#deployments, deployment].slice(-MAX_DEPLOYMENTS);
    }
    const added = changes.flatMap((one): Notice[] => {
      if (one.table !== 'alert' || this.#isAboutSink(one.object)) return [];
      const change = alertChangeOf(one, this.#sink.filter);
      if (change === undefined) return [];
      return [{ change, alert: one.object, atMs: atMs ?? one.object.meta?.updatedAtMs ?? 0 }];
    });
    for (const notice of added) this.#notices.push(notice);
    if (this.#notices.length > MAX_NOTICES + this.#view.count('alert')) {
      this.#notices = [];
      this.skipTo(index, true);
    }
    return added;
  }

  /** Continues at `index` with the active alerts, in place of the changes before it. */
  skipTo(index: number, isGap: boolean): void {
    this.#index = index;
    this.#hasGap ||= isGap;
    this.#list('active', this.active());
  }

  /** Returns the stored alerts that the sink receives. */
  active(): Alert[] {
    return [...this.#view.all('alert')].filter(
      (alert) => matches(alert, this.#sink.filter) && !this.#isAboutSink(alert),
    );
  }

  /** Adds the active critical alerts again, unless a repetition is already waiting. */
  repeatCritical(): void {
    if (this.#notices.some(({ change }) => change === 'repeat')) return;
    this.#list('repeat', this.active().filter(isCritical));
  }

  /** Removes all notices for one attempt to send them. The caller must then call `settle`. */
  take(): Report {
    const report = { notices: this.#notices, hasGap: this.#hasGap, deployments: this.#deployments };
    this.#deployments = [];
    this.#notices = [];
    this.#hasGap = false;
    this.#isSending = true;
    return report;
  }

  /** Completes an attempt. The notices of `unsent` become part of the next message. */
  settle(unsent?: Report): void {
    this.#isSending = false;
    if (unsent === undefined) return;
    this.#notices = [...unsent.notices, ...this.#notices];
    this.#deployments = [...(unsent.deployments ?? []), ...this.#deployments].slice(
      -MAX_DEPLOYMENTS,
    );
    this.#hasGap ||= unsent.hasGap;
  }

  #list(change: 'active' | 'repeat', alerts: readonly Alert[]): void {
    for (const alert of alerts)
      this.#notices.push({ change, alert, atMs: alert.meta?.createdAtMs ?? 0 });
  }

  /** A sink is not alerted of its own failure, because the alert could arrive only after the failure has ended. */
  #isAboutSink({ subjectId }: Alert): boolean {
    return subjectId === this.#sink.id;
  }
}
