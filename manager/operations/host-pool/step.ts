import { doubledMs } from '../../../shared/async/backoff.ts';
import type { AdjustTime } from '../../../shared/clock-steps.ts';
import { nsToMs } from '../../../shared/docker/units.ts';
import type {
  HostPool,
  HostPoolSpec,
  Node,
  PoolHost,
} from '../../../shared/gen/shoal/v1/objects.ts';
import type { PoolHostState } from '../../../shared/model/cluster/host-pool.ts';
import { isDrained } from '../../model/nodes/node-state.ts';

/** The cluster node of a pool host. */
export type PoolNode = Readonly<{
  node: Node;
  isReady: boolean;
  isDown: boolean;
  /** When the node became idle, ignoring global services, or undefined if it is busy. */
  idleSinceMs: number | undefined;
  /** Number of tasks that have not terminated, including those of global services. */
  tasks: number;
  /** Number of the tasks that would have to move and are still ready. */
  servingTasks: number;
  /** Why the node cannot be removed, which is its data or a blocker. Such a node is never idle. */
  keepReason: string | undefined;
  /** Whether `keepReason` includes the node's response to a `check` effect of its present drain. */
  isChecked: boolean;
}>;

export type ProgramAction = 'add' | 'remove';
/** The result of running the operator's executable that provisions and removes hosts. `error` is unset on success. */
export type ProgramResult = Readonly<{ name: string; action: ProgramAction; error?: string }>;

export type PoolView = Readonly<{
  nowMs: number;
  /** Converts the times that are stored in the pool to the clock of `nowMs`. */
  adjust: AdjustTime;
  spec: HostPoolSpec;
  /** The pool's nodes, by node id. */
  nodes: ReadonlyMap<string, PoolNode>;
  /** Results of the provisioning executable since the last step. */
  answers: readonly ProgramResult[];
  /**
   * Additional hosts that pending tasks need. `reason` explains the need, and `note` lists tasks that a host would not
   * help.
   */
  demand: Readonly<{ hosts: number; reason: string; note: string }>;
  newName: () => string;
  newSecret: () => string;
}>;

export type PoolEffect =
  | Readonly<{ kind: 'drain' | 'activate' | 'check' | 'forget'; nodeId: string }>
  | Readonly<{ kind: 'report'; level: 'info' | 'warn'; host: string; message: string }>;

/**
 * The result of `stepPool`. `atMs` is when to call it again even if nothing changes, or undefined if there is no need.
 */
export type PoolStep = Readonly<{
  pool: HostPool;
  effects: readonly PoolEffect[];
  atMs: number | undefined;
}>;

/** Maximum wait for the tasks of a drained host to stop. Grace periods are at most an hour. */
const DRAIN_TIMEOUT_MS = 3_600_000;
/** Initial and maximum backoff between failed attempts to provision or remove one host. */
const RETRY = { firstMs: 5_000, lastMs: 300_000 };

/**
 * Advances each host of the pool through the states adding, joined, draining and removing. The only backward transition
 * is from draining to joined. The calls of the provisioning executable are derived from the state (`dueCalls`), so a
 * new leader continues with the same host names.
 */
export function stepPool(before: HostPool, view: PoolView): PoolStep {
  const step = new Step(before, view);
  for (const answer of view.answers) step.applyResult(answer);
  for (const host of step.hosts()) step.follow(host);
  step.removeIdle();
  step.add();
  return step.result();
}

/** Returns the calls of the provisioning executable that are due now. `atMs` is when the next call is due. */
export function dueCalls(
  pool: HostPool,
  nowMs: number,
  adjust: AdjustTime,
): { calls: { host: PoolHost; action: ProgramAction }[]; atMs: number | undefined } {
  const calls: { host: PoolHost; action: ProgramAction }[] = [];
  let next: number | undefined;
  for (const host of pool.hosts) {
    const action = actionFor(host);
    if (action === undefined) continue;
    const atMs =
      host.failures === 0 ? 0 : adjust(host.failedAtMs) + doubledMs(host.failures, RETRY);
    if (atMs <= nowMs) calls.push({ host, action });
    else next = Math.min(next ?? atMs, atMs);
  }
  return { calls, atMs: next };
}

function actionFor(host: PoolHost): ProgramAction | undefined {
  if (host.state === 'removing') return 'remove';
  return host.state === 'adding' && !host.accepted && host.nodeId === '' ? 'add' : undefined;
}

class Step {
  readonly #view: PoolView;
  readonly #hosts: Map<string, PoolHost>;
  readonly #effects: PoolEffect[] = [];
  #pool: HostPool;
  /** Number of draining hosts that this step reactivates instead of adding new ones. */
  #reactivated = 0;
  #atMs: number | undefined;

  constructor(pool: HostPool, view: PoolView) {
    this.#pool = pool;
    this.#view = view;
    this.#hosts = new Map(pool.hosts.map((host) => [host.name, host]));
  }

  hosts(): PoolHost[] {
    return [...this.#hosts.values()];
  }

  applyResult({ name, action, error }: ProgramResult): void {
    const host = this.#hosts.get(name);
    // Ignore the provisioning executable's result if the host has joined or been abandoned since it was started.
    if (host === undefined || actionFor(host) !== action) return;
    if (error !== undefined) {
      const failures = host.failures + 1;
      this.#hosts.set(name, { ...host, failures, error, failedAtMs: this.#view.nowMs });
      const operation = action === 'add' ? 'provision the host' : 'remove the host';
      this.#report('warn', host, `the host provisioning program failed to ${operation}: ${error}`);
    } else if (action === 'add') {
      this.#hosts.set(name, { ...host, accepted: true, failures: 0, error: '' });
    } else {
      this.#hosts.delete(name);
      if (host.nodeId !== '') this.#effects.push({ kind: 'forget', nodeId: host.nodeId });
      this.#report('info', host, 'host removed');
    }
  }

  follow(host: PoolHost): void {
    const { nowMs, spec, nodes, demand } = this.#view;
    const seen = nodes.get(host.nodeId);
    if (host.state === 'adding') {
      if (seen?.isReady === true) {
        const { description } = seen.node;
        this.#pool = { ...this.#pool, lastJoinedAtMs: nowMs, sample: description };
        this.#move(host, 'joined', '');
        this.#report('info', host, 'host joined the cluster');
      } else if (this.#hasPassed(this.#view.adjust(host.sinceMs) + nsToMs(spec.joinWithinNs)))
        this.#abandon(host);
    } else if (host.state === 'joined') {
      if (seen === undefined) this.#move(host, 'removing', 'the node was removed from the cluster');
      else if (seen.isDown && seen.idleSinceMs !== undefined) {
        // The node's tasks were already rescheduled, so there is nothing to drain.
        if (this.#hasPassed(seen.idleSinceMs + nsToMs(spec.idleNs))) {
          this.#move(host, 'removing', 'the node is down');
        }
      } else {
        const reason = seen.keepReason ? `kept, because ${seen.keepReason}` : '';
        if (reason !== host.reason) this.#hosts.set(host.name, { ...host, reason });
      }
    } else if (host.state === 'draining') {
      // A volume can be placed on the node between the decision to drain it and the commit of that decision.
      if (seen?.keepReason !== undefined) this.#reactivate(host, seen.keepReason);
      else if (seen !== undefined && !isDrained(seen.node)) {
        // The node can receive tasks again, so it has to become idle before it is drained again.
        this.#move(host, 'joined', '');
        this.#report('info', host, 'host kept: an operator has ended its drain');
      } else if (seen === undefined || seen.tasks === 0) this.#removeDrained(host, seen);
      else if (demand.hosts > this.#reactivated && seen.isReady) {
        this.#reactivated += 1;
        this.#reactivate(host, 'tasks are waiting for capacity');
      } else if (this.#hasPassed(this.#view.adjust(host.sinceMs) + DRAIN_TIMEOUT_MS)) {
        if (seen.servingTasks > 0) this.#reactivate(host, 'its tasks could not move');
        else this.#removeDrained(host, seen);
      }
    }
  }

  /** Starts draining idle hosts, longest idle first. */
  removeIdle(): void {
    const { nowMs, spec, nodes, demand } = this.#view;
    const joined = this.hosts().filter(({ state }) => state === 'joined');
    const surplus = joined.length - spec.min;
    if (surplus <= 0 || demand.hosts > 0) return;
    const idle = joined.flatMap((host) => {
      const { isDown = true, idleSinceMs } = nodes.get(host.nodeId) ?? {};
      return isDown || idleSinceMs === undefined ? [] : [{ host, idleSinceMs }];
    });
    const fromMs = this.#view.adjust(this.#pool.lastJoinedAtMs) + nsToMs(spec.coolDownNs);
    idle.sort((a, b) => a.idleSinceMs - b.idleSinceMs || (a.host.name < b.host.name ? -1 : 1));
    for (const { host, idleSinceMs } of idle.slice(0, surplus)) {
      if (!this.#hasPassed(Math.max(fromMs, idleSinceMs + nsToMs(spec.idleNs)))) continue;
      this.#effects.push({ kind: 'drain', nodeId: host.nodeId });
      const reason = `idle for ${Math.round((nowMs - idleSinceMs) / 1000)} s`;
      this.#move(host, 'draining', reason);
      this.#report('info', host, `draining host: ${reason}`);
    }
  }

  add(): void {
    const { nowMs, spec, demand, newName, newSecret } = this.#view;
    const hosts = this.hosts();
    const adding = hosts.filter(({ state }) => state === 'adding').length;
    const used = hosts.filter(({ state }) => state === 'adding' || state === 'joined').length;
    const wanted = Math.max(demand.hosts - this.#reactivated, spec.min - used);
    // Hosts that are draining or being removed still count towards the maximum.
    const count = Math.min(wanted, spec.max - hosts.length, spec.maxAdding - adding);
    const waits = this.#view.adjust(this.#pool.lastGivenUpAtMs) + nsToMs(spec.coolDownNs);
    const isPaused = wanted > 0 && this.#pool.lastGivenUpAtMs > 0 && !this.#hasPassed(waits);
    for (let added = 0; added < count && !isPaused; added += 1) {
      const reason =
        demand.hosts > added ? demand.reason : `the pool has fewer than ${spec.min} hosts`;
      const host: PoolHost = {
        name: newName(),
        state: 'adding',
        sinceMs: nowMs,
        joinSecret: newSecret(),
        nodeId: '',
        accepted: false,
        failures: 0,
        error: '',
        failedAtMs: 0,
        reason,
      };
      this.#hosts.set(host.name, host);
      this.#report('info', host, `provisioning host: ${reason}`);
    }
    this.#note(wanted, isPaused);
  }

  result(): PoolStep {
    const hosts = this.hosts();
    const isSame =
      hosts.length === this.#pool.hosts.length &&
      hosts.every((host, index) => host === this.#pool.hosts[index]);
    const pool = isSame ? this.#pool : { ...this.#pool, hosts };
    return { pool, effects: this.#effects, atMs: this.#atMs };
  }

  #note(wanted: number, isPaused: boolean): void {
    const { spec, demand } = this.#view;
    const reasons = [demand.note];
    if (wanted > 0 && isPaused)
      reasons.unshift('provisioning is paused because the last host never joined');
    else if (wanted > 0 && this.#hosts.size >= spec.max) {
      reasons.unshift(`the pool has ${this.#hosts.size} hosts, and the maximum is ${spec.max}`);
    }
    const note = reasons.filter((reason) => reason !== '').join('; ');
    if (note !== this.#pool.note) this.#pool = { ...this.#pool, note };
  }

  /**
   * Abandons a host that did not join. Its join token is revoked, and the provisioning executable is asked to remove
   * the host in case it was created.
   */
  #abandon(host: PoolHost): void {
    const { nowMs, spec } = this.#view;
    const why = host.error === '' ? '' : `: ${host.error}`;
    const reason = `the host did not join within ${nsToMs(spec.joinWithinNs) / 1000} s${why}`;
    const givenUp = this.#pool.givenUp + 1;
    this.#pool = { ...this.#pool, lastGivenUpAtMs: nowMs, givenUp };
    this.#move(host, 'removing', reason);
    this.#report('warn', host, reason);
  }

  /** A task can write its data while it stops, so the node is asked again before its host is deleted. */
  #removeDrained(host: PoolHost, seen: PoolNode | undefined): void {
    if (seen === undefined || seen.isDown || seen.isChecked)
      this.#move(host, 'removing', host.reason);
    else this.#effects.push({ kind: 'check', nodeId: host.nodeId });
  }

  #reactivate(host: PoolHost, reason: string): void {
    this.#effects.push({ kind: 'activate', nodeId: host.nodeId });
    this.#move(host, 'joined', '');
    this.#report('info', host, `host reactivated: ${reason}`);
  }

  #move(host: PoolHost, state: PoolHostState, reason: string): void {
    const sinceMs = this.#view.nowMs;
    const fresh = { failures: 0, error: '', failedAtMs: 0, joinSecret: '' };
    this.#hosts.set(host.name, { ...host, ...fresh, state, sinceMs, reason });
  }

  /** Reports whether `atMs` has passed. If not, it schedules another step for that time. */
  #hasPassed(atMs: number): boolean {
    if (atMs <= this.#view.nowMs) return true;
    this.#atMs = Math.min(this.#atMs ?? atMs, atMs);
    return false;
  }

  #report(level: 'info' | 'warn', { name }: PoolHost, message: string): void {
    this.#effects.push({ kind: 'report', level, host: name, message });
  }
}
