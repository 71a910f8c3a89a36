import { aborted } from '../../../shared/async/abort.ts';
import { KeyedLock } from '../../../shared/async/keyed-lock.ts';
import { within } from '../../../shared/async/within.ts';
import { type Clock, sleep } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import { type NodeDescription, TaskState } from '../../../shared/gen/shoal/v1/objects.ts';
import type { TaskStatusChange } from '../../../shared/gen/shoal/v1/store.ts';
import type { Log } from '../../../shared/log.ts';
import { isTerminal } from '../../../shared/model/service/task-state.ts';
import type { Container } from '../../containers/runtime/types.ts';
import { writesOfContainer } from '../../containers/volume/container-writes.ts';
import type { WriteReport, WriteTracker } from '../../containers/volume/types.ts';
import type { AgentSession } from '../session/session.ts';

type Session = Pick<AgentSession, 'report' | 'describe' | 'confirmVolumes'>;

type Deps = Readonly<{
  volumes: WriteTracker;
  /** The anonymous volumes of tasks, which the report has only once they are written and kept for their slots. */
  slots?: Readonly<{ keep(): Promise<void>; canKeep(container: Container): boolean }>;
  /** The files that tasks have written outside their mounts. `report` returns whether it has sent any status. */
  files?: Readonly<{ canReport(): boolean; report(signal: AbortSignal): Promise<boolean> }>;
  containers(): Promise<readonly Container[]>;
  container(id: string): Promise<Container | undefined>;
  /** Returns the node's description, which includes `fields`. */
  description(): NodeDescription;
  isSystemShutdown(): Promise<boolean>;
  isAlive(pid: number): boolean;
  /** Returns a session that ignores its assignments, or undefined if no other host has a manager. */
  openLastSession(
    description: NodeDescription,
  ): (Session & Pick<AgentSession, 'start' | 'close'>) | undefined;
  clock: Clock;
  log: Log;
}>;

/** How long a stopping shoald waits for the managers to store its report. */
export const CONFIRM_MS = 3_000;
/** How long a node stays connected for its stopping containers. The managers allow the same time for a restart of shoald. */
export const LAST_SESSION_MS = 15_000;
/** How long a system shutdown waits for the search of the tasks' files. */
const FILES_MS = 3_000;
const EXIT_POLL_MS = 100;

/**
 * Reports to the managers which volumes are written. They start a task elsewhere without its unwritten volumes, so they must
 * know of a write before they learn that the task has exited, or that the node is down.
 */
export class VolumeReporter {
  readonly #deps: Deps;
  /** Keeps the statuses of a task in order while one of them waits for a check. */
  readonly #exits = new KeyedLock();
  /** The volumes that are not reported as unwritten, because nothing will report their next write. */
  readonly #unobserved = new Set<string>();
  #sent: WriteReport | undefined;
  /** Resolves when the managers have stored the last report of a write. Undefined afterwards. */
  #confirmed: Promise<void> | undefined;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** The fields of the node's description. */
  get fields(): Pick<NodeDescription, 'unwritten' | 'written'> {
    const { unwritten, written } = this.#current();
    return {
      unwritten: unwritten.length > 0 ? { volumes: unwritten } : undefined,
      written: written.length > 0 ? { volumes: written } : undefined,
    };
  }

  /** Sends each change until the signal aborts. */
  run(session: Session, signal: AbortSignal): Promise<void> {
    this.#sent ??= this.#current();
    return this.#deps.volumes.follow(() => this.#send(session), signal);
  }

  /** Sends the status of a task. An exit is sent after the last writes of the task, also if the task restarts in place. */
  report(session: Session, change: TaskStatusChange): void {
    const { container, volumes, log } = this.#deps;
    const { state = TaskState.NEW, container: { containerId = '' } = {} } = change.status ?? {};
    const hasEnded =
      isTerminal(state) || (state === TaskState.READY && change.status?.exits !== undefined);
    const send = async () => session.report(change);
    if (!hasEnded || containerId === '')
      void (this.#exits.isBusy(change.taskId) ? this.#exits.run(change.taskId, send) : send());
    if (containerId === '' || state < TaskState.READY) return;
    // The container of a removed task is gone soon after its exit, so it is looked up at once.
    const checked = container(containerId)
      .then((found) => found && (hasEnded ? volumes.settle([found]) : volumes.prepared(found)))
      .catch((error: unknown) => {
        log.warn('cannot check the volumes of a task', {
          task: change.taskId,
          error: messageOf(error),
        });
      });
    if (hasEnded) void this.#exits.run(change.taskId, () => checked.then(send));
  }

  /**
   * Checks the unwritten volumes, and waits for a limited time until the managers have stored all writes. At a system
   * shutdown, it also reports the tasks with files outside their mounts, so that the managers wait for this node.
   */
  async flush(session: Session): Promise<void> {
    await Promise.all([this.#settle(await this.#writers()), this.#reportFiles(session)]);
    await this.#confirm();
  }

  async #reportFiles(session: Session): Promise<void> {
    const { files, isSystemShutdown, clock } = this.#deps;
    if (!files?.canReport() || !(await isSystemShutdown())) return;
    const late = new AbortController();
    const timer = clock.after(FILES_MS, () => late.abort());
    const reported = files.report(late.signal);
    const mayHaveReported = await Promise.race([reported, aborted(late.signal).then(() => true)]);
    timer.cancel();
    if (mayHaveReported) this.#requestConfirmation(session);
  }

  /**
   * At a system shutdown, shoald stops the containers after it has closed its session. This method reports what they write
   * meanwhile, in a session of its own. A volume whose container is still running at the end counts as data. Never rejects.
   */
  async reportShutdown(): Promise<void> {
    await this.#reportShutdown().catch((error: unknown) => {
      this.#deps.log.warn('cannot report the last writes to volumes', { error: messageOf(error) });
    });
  }

  async #reportShutdown(): Promise<void> {
    const { description, isSystemShutdown, isAlive, openLastSession, clock } = this.#deps;
    const writers = await this.#writers();
    if (writers.length === 0 || !(await isSystemShutdown())) return;
    const session = openLastSession(description());
    if (session === undefined) return;
    session.start();
    // The earlier session can have closed before its report was stored.
    if (this.#confirmed) this.#requestConfirmation(session);
    const stop = new AbortController();
    const following = this.run(session, stop.signal);
    try {
      const running = () => writers.filter(({ state }) => isAlive(state.pid));
      const untilMs = clock.monotonicMs() + LAST_SESSION_MS;
      while (running().length > 0 && clock.monotonicMs() < untilMs)
        await sleep(clock, EXIT_POLL_MS);
      for (const { config } of running())
        for (const { name } of writesOfContainer(config)) this.#unobserved.add(name);
      await this.#settle(writers);
      this.#send(session);
      await this.#confirm();
    } finally {
      stop.abort();
      await Promise.all([following, session.close()]);
    }
  }

  async #settle(writers: readonly Container[]): Promise<void> {
    const { volumes, slots, clock } = this.#deps;
    await Promise.all([volumes.settle(writers), slots && within(clock, CONFIRM_MS, slots.keep())]);
  }

  /** Returns the running containers that can write to a volume that the managers regard as unwritten. */
  async #writers(): Promise<Container[]> {
    const names = new Set(this.#current().unwritten.map(({ name }) => name));
    return (await this.#deps.containers()).filter(
      (one) =>
        one.state.pid > 0 &&
        (writesOfContainer(one.config).some(({ name }) => names.has(name)) ||
          this.#deps.slots?.canKeep(one)),
    );
  }

  #current(): WriteReport {
    const { unwritten, written } = this.#deps.volumes.report;
    return { unwritten: unwritten.filter(({ name }) => !this.#unobserved.has(name)), written };
  }

  #send(session: Session): void {
    const [before, now] = [this.#sent ?? this.#current(), this.#current()];
    this.#sent = now;
    session.describe(this.#deps.description());
    const lacks = (list: readonly { name: string }[]) => {
      const names = new Set(list.map(({ name }) => name));
      return ({ name }: { name: string }) => !names.has(name);
    };
    if (before.unwritten.some(lacks(now.unwritten)) || now.written.some(lacks(before.written)))
      this.#requestConfirmation(session);
  }

  #requestConfirmation(session: Session): void {
    const confirmed = session.confirmVolumes().then(() => {
      if (this.#confirmed === confirmed) this.#confirmed = undefined;
    });
    this.#confirmed = confirmed;
  }

  async #confirm(): Promise<void> {
    const { clock, log } = this.#deps;
    if (this.#confirmed && !(await within(clock, CONFIRM_MS, this.#confirmed)))
      log.warn('no manager has confirmed the last report of written volumes');
  }
}
