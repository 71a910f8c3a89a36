import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import type { SessionUpdate } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { MeshPhase, NodeRole } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import type { Mesh } from '../../network/model/mesh.ts';
import type { InboundMonitor } from './inbound.ts';

export type AdmissionDeps = Readonly<{
  mesh(): Pick<Mesh, 'status' | 'joinProblem'> | undefined;
  inbound: Pick<InboundMonitor, 'checked' | 'overlayReach' | 'problem'>;
  raftPort: number;
  /** Called when `problem` changes. */
  onChange(): void;
  clock: Clock;
  log: Log;
}>;

/** The steps that the member performs during the admission. */
export type AdmissionSteps = Readonly<{
  /** Called once the node has received the cluster's settings. */
  startChecks(): void;
  /** Called once the paths work. The node can then start its manager. */
  takeRole(update: SessionUpdate): void;
  /** Reports whether this node's manager runs and votes. */
  isVoter(signal: AbortSignal): Promise<boolean>;
  /** Records on disk that the node is admitted. */
  save(): Promise<void>;
}>;

const CHECKING = 'the node is checking its paths to the other nodes';
const FAST_POLL_MS = 20;
const SLOW_POLL_MS = 500;
/** A working node is admitted within this time, so later polls are slow. */
const FAST_POLLS_MS = 15_000;

/**
 * Keeps tasks and the Raft vote from a new node until its paths work. The node reports `problem` until then, and the
 * managers assign no task to a node that reports one. An admitted node never runs this again.
 */
export class Admission {
  readonly #deps: AdmissionDeps;
  #problem: string | undefined = CHECKING;
  #update: SessionUpdate | undefined;
  #hasPaths = false;
  #isInboundChecked = false;
  #startMs = 0;
  #change = new AbortController();

  constructor(deps: AdmissionDeps) {
    this.#deps = deps;
  }

  /** Why the node is not admitted yet. */
  get problem(): string | undefined {
    return this.#problem;
  }

  get hasPaths(): boolean {
    return this.#hasPaths;
  }

  /** True while the checks of the paths have a result, and it is a failure. */
  get isBlocked(): boolean {
    return !this.#hasPaths && this.#problem !== CHECKING;
  }

  /** True until the node is admitted and the managers have recorded that. */
  get isPending(): boolean {
    return this.#problem !== undefined || this.#update?.isJoining === true;
  }

  /** True if the managers' probes of the data path port decide about the admission. */
  get needsOverlayProbe(): boolean {
    return !this.#hasPaths && this.#update?.hasMesh !== true;
  }

  update(update: SessionUpdate): void {
    this.#update = update;
    this.#notify();
  }

  /** Waits for the next update or result of a check, but at most `timeoutMs`. */
  async changed(timeoutMs: number, signal: AbortSignal): Promise<void> {
    await sleepOrAbort(this.#deps.clock, timeoutMs, AbortSignal.any([signal, this.#change.signal]));
    signal.throwIfAborted();
  }

  #notify(): void {
    this.#change.abort();
    this.#change = new AbortController();
  }

  /** Resolves when the node is admitted. Throws if the signal aborts first. */
  async run(steps: AdmissionSteps, signal: AbortSignal): Promise<void> {
    this.#startMs = this.#deps.clock.monotonicMs();
    await this.#untilSolved(() => (this.#update === undefined ? CHECKING : undefined), signal);
    steps.startChecks();
    void this.#deps.inbound.checked.then(() => {
      this.#isInboundChecked = true;
      this.#notify();
    });
    await this.#untilSolved(() => this.#pathProblem(), signal);
    this.#hasPaths = true;
    if (this.#update !== undefined) steps.takeRole(this.#update);
    const noVote = `the manager has no vote yet. If this persists, allow TCP port ${this.#deps.raftPort} between the managers, in both directions`;
    await this.#untilSolved(
      async () => (this.#isManager && !(await steps.isVoter(signal)) ? noVote : undefined),
      signal,
    );
    await steps.save();
    this.#report(undefined);
  }

  get #isManager(): boolean {
    return this.#update?.node?.spec?.role === NodeRole.MANAGER;
  }

  /** Without the mesh, a worker that can only connect outward is admitted, and the placement rules for such nodes apply. */
  #pathProblem(): string | undefined {
    const { inbound } = this.#deps;
    const mesh = this.#deps.mesh();
    const phase = mesh?.status?.report.phase ?? MeshPhase.OFF;
    if (phase >= MeshPhase.SENDING || (phase === MeshPhase.OFF && this.#update?.hasMesh))
      return phase === MeshPhase.OFF ? CHECKING : mesh?.joinProblem(CHECKING);
    if (!this.#isInboundChecked) return CHECKING;
    return this.#isManager && inbound.overlayReach ? (inbound.problem ?? CHECKING) : undefined;
  }

  async #untilSolved(
    problemNow: () => Promise<string | undefined> | string | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#deps;
    for (let problem = await problemNow(); problem !== undefined; problem = await problemNow()) {
      this.#report(problem);
      const isEarly = clock.monotonicMs() - this.#startMs < FAST_POLLS_MS;
      await this.changed(isEarly ? FAST_POLL_MS : SLOW_POLL_MS, signal);
    }
  }

  #report(problem: string | undefined): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    if (problem === undefined) this.#deps.log.info('this node is admitted to the cluster');
    else this.#deps.log.info('this node is not admitted yet', { reason: problem });
    this.#deps.onChange();
  }
}
