import type { Clock, Timer } from '../../../shared/clock.ts';
import type { PeerLookup, PeerReport, Task } from '../../../shared/gen/shoal/v1/objects.ts';

const MAX_REPORTED = 256;
/** Each change of the report is a write to the cluster's store, so a deployment's lookups are reported together. */
const REPORT_DELAY_MS = 1_000;

type Asker = Pick<Task, 'id' | 'serviceId' | 'specVersion'>;

type Deps = Readonly<{
  clock: Clock;
  hasTask(taskId: string): boolean;
  /** Called when `report` has changed. */
  onChange(): void;
}>;

/** Records the services outside of their own stack whose names this node's tasks have resolved. */
export class PeerLookups {
  readonly #deps: Deps;
  readonly #entries = new Map<string, Readonly<{ lookup: PeerLookup; taskId: string }>>();
  #sinceMs: number;
  #timer: Timer | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
    this.#sinceMs = deps.clock.now();
  }

  get report(): PeerReport {
    const lookups = Array.from(this.#entries.values(), ({ lookup }) => lookup);
    return { sinceMs: this.#sinceMs, lookups };
  }

  /** `peerId` is a service's id, or an empty string for a standalone container. */
  add({ id: taskId, serviceId, specVersion }: Asker, peerId: string): void {
    const key = `${serviceId} ${peerId}`;
    const knownVersion = this.#entries.get(key)?.lookup.specVersion;
    if (knownVersion === undefined ? !this.#makeSpace() : knownVersion > specVersion) return;
    this.#entries.set(key, { lookup: { serviceId, specVersion, peerId }, taskId });
    if (knownVersion === specVersion) return;
    this.#timer ??= this.#deps.clock.after(REPORT_DELAY_MS, () => {
      this.#timer = undefined;
      this.#deps.onChange();
    });
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Reports whether another entry fits. If it does not, the report is marked as incomplete. */
  #makeSpace(): boolean {
    if (this.#entries.size < MAX_REPORTED) return true;
    for (const [key, { taskId }] of this.#entries)
      if (!this.#deps.hasTask(taskId)) this.#entries.delete(key);
    if (this.#entries.size < MAX_REPORTED) return true;
    // The next description carries the new time. Sending one for each lookup would never end.
    this.#sinceMs = this.#deps.clock.now();
    return false;
  }
}
