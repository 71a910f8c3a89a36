import type { ChangeBatch, ReadView } from '../../store/types.ts';
import type { Notice, Report } from './messages/message.ts';

/** Maximum number of waiting notices, in addition to one for each active alert. */
const MAX_NOTICES = 10_000;

/** The changes of alerts that one sink has not received yet. */
export class Backlog {
  readonly #view: Pick<ReadView, 'all' | 'count'>;
  #notices: Notice[] = [];
  #hasGap = false;
  #isSending = false;
  #index: number;

  constructor(view: Pick<ReadView, 'all' | 'count'>, index: number) {
    this.#view = view;
    this.#index = index;
  }

  /** The index of the last Raft entry that was added. */
  get index(): number {
    return this.#index;
  }

  /** Whether the sink has received everything up to `index`. */
  get isDone(): boolean {
    return this.#notices.length === 0 && !this.#hasGap && !this.#isSending;
  }

  add({ index, changes, atMs }: ChangeBatch): void {
    this.#index = index;
    for (const { table, action, object } of changes) {
      if (table !== 'alert' || action === 'update') continue;
      const change = action === 'create' ? 'begin' : 'end';
      this.#notices.push({ change, alert: object, atMs: atMs ?? object.meta?.updatedAtMs ?? 0 });
    }
    if (this.#notices.length <= MAX_NOTICES + this.#view.count('alert')) return;
    this.#notices = [];
    this.skipTo(index, true);
  }

  /** Continues at `index` with the alerts that are active there, in place of the changes before it. */
  skipTo(index: number, isGap: boolean): void {
    this.#index = index;
    this.#hasGap ||= isGap;
    for (const alert of this.#view.all('alert')) {
      if ((alert.meta?.version ?? 0) > index) continue;
      this.#notices.push({ change: 'active', alert, atMs: alert.meta?.createdAtMs ?? 0 });
    }
  }

  /** Removes all notices for one attempt to send them. The caller must then call `settle`. */
  take(): Report {
    const report = { notices: this.#notices, hasGap: this.#hasGap };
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
    this.#hasGap ||= unsent.hasGap;
  }
}
