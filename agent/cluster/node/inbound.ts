import { type Clock, sleepOrAbort } from '../../../shared/clock.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { InboundCheck } from '../../../shared/gen/shoal/v1/dispatcher.ts';
import { MeshPhase, type MeshReport, OverlayReach } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { joinHostPort } from '../../../shared/model/network/host-port.ts';
import { DATA_PATH_PORT } from '../../../shared/process/manager-start.ts';
import type { MeshStatus } from '../../network/model/mesh.ts';

export type InboundDeps = Readonly<{
  /**
   * This node's advertised address and the port that every node listens on. Undefined if this node does not listen on
   * that port.
   */
  own: InboundCheck | undefined;
  /** Asks a manager on another host to connect to this node. */
  ask: (own: InboundCheck, signal: AbortSignal) => Promise<boolean>;
  /** Reports whether the managers' probes arrive at the data path port. Resolves to undefined if none were sent. */
  probeOverlay: (signal: AbortSignal) => Promise<boolean | undefined>;
  /** Returns true if the data path port is tested even if the connection succeeds. */
  needsOverlayProbe?: () => boolean;
  /** Reports whether another node does not answer this node's probes through the overlay. The cause can be on either side. */
  hasBrokenPath?: () => boolean;
  dataPathPort?: () => number;
  /** True if the node was unreachable when shoald stopped. It then stays unreachable until a check succeeds. */
  wasUnreachable: boolean;
  /** Returns the status of the mesh, or undefined in a cluster without one. */
  mesh?: () => MeshStatus | undefined;
  /** Reports whether the mesh is being set up, and has not applied any phase yet. */
  isMeshStarting?: () => boolean;
  /** Called when `problem`, `overlayReach` or `meshReport` changes. */
  onChange: () => void;
  clock: Clock;
  log: Log;
}>;

const RECHECK_MS = 30_000;
const SUSPECT_RECHECK_MS = 3_000;
/** Number of failed checks in a row after which the node loses its traffic and its tasks. */
const FAILURES_TO_CONFIRM = 3;
const UNCHECKED = 'is still checking whether it is reachable without the mesh';

/**
 * Detects that other nodes cannot connect to this one, for example behind masquerading NAT. A firewall can block the
 * tested TCP port and still allow overlay traffic, so a failed connection is followed by a test of the data path port.
 * While the cluster's traffic uses the mesh, the mesh's own probes decide instead.
 */
export class InboundMonitor {
  readonly #deps: InboundDeps;
  readonly #first = Promise.withResolvers<void>();
  #problem: string | undefined;
  #hasFailed = false;
  #overlayFailures: number;
  #checking: Promise<void> | undefined;
  #signal: AbortSignal | undefined;
  #meshPhase: MeshPhase | undefined;
  #isRechecking = false;
  #pause = new AbortController();

  constructor(deps: InboundDeps) {
    this.#deps = deps;
    this.#overlayFailures = deps.wasUnreachable && deps.own !== undefined ? FAILURES_TO_CONFIRM : 0;
  }

  /** Undefined unless overlay traffic is known not to reach this node. */
  get overlayReach(): OverlayReach | undefined {
    return this.#activeMesh ? this.#activeMesh.reach : this.#underlayReach;
  }

  /** The report of the mesh, together with the reason why this node cannot do without it. */
  get meshReport(): MeshReport | undefined {
    const report = this.#deps.mesh?.()?.report;
    const unreachable = this.#underlayReach && 'is reachable only through the mesh';
    const underlayProblem = unreachable || (this.#isRechecking ? UNCHECKED : undefined);
    return report && { ...report, underlayProblem };
  }

  /** Call this when the status of the mesh changes. A switch away from the mesh waits for a new check. */
  meshChanged(): void {
    const phase = this.#deps.mesh?.()?.report.phase;
    const isLeaving = this.#meshPhase === MeshPhase.ENFORCED && phase === MeshPhase.SENDING;
    this.#meshPhase = phase;
    if (isLeaving && this.#signal !== undefined) {
      this.#isRechecking = true;
      const signal = this.#signal;
      // A running check began while the mesh still closed the port.
      const check = this.#checking?.then(() => this.check(signal)) ?? this.check(signal);
      void check.then(() => {
        this.#isRechecking = false;
        this.#deps.onChange();
      });
    }
    this.#deps.onChange();
  }

  /** Call this when the result of `hasBrokenPath` may have changed. */
  pathsChanged(): void {
    if (this.#hasBrokenPath && this.#underlayReach === undefined) this.#pause.abort();
  }

  get #hasBrokenPath(): boolean {
    return this.#activeMesh === undefined && (this.#deps.hasBrokenPath?.() ?? false);
  }

  get #activeMesh(): MeshStatus | undefined {
    const status = this.#deps.mesh?.();
    return status !== undefined && status.report.phase >= MeshPhase.SENDING ? status : undefined;
  }

  /** An enforced mesh closes the tested TCP port, so only the data path port can be tested. It does so before it reports its phase. */
  get #isMeshEnforced(): boolean {
    if (this.#deps.isMeshStarting?.()) return true;
    return this.#activeMesh?.report.phase === MeshPhase.ENFORCED;
  }

  get #underlayReach(): OverlayReach | undefined {
    if (this.#overlayFailures >= FAILURES_TO_CONFIRM) return OverlayReach.UNREACHABLE;
    return this.#overlayFailures > 0 ? OverlayReach.SUSPECT : undefined;
  }

  /** Undefined while the node is reachable, or not known to be unreachable. */
  get problem(): string | undefined {
    return this.#activeMesh ? this.#activeMesh.problem : this.#problem;
  }

  /** Resolves after the first check, whatever its result. */
  get checked(): Promise<void> {
    return this.#first.promise;
  }

  /** Checks once, and then repeatedly for as long as the node is unreachable, a path is broken or no manager answers. */
  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal;
    await this.check(signal);
    this.#first.resolve();
    while (!signal.aborted) {
      const isSuspect = this.#underlayReach === OverlayReach.SUSPECT;
      const until = AbortSignal.any([signal, this.#pause.signal]);
      await sleepOrAbort(this.#deps.clock, isSuspect ? SUSPECT_RECHECK_MS : RECHECK_MS, until);
      signal.throwIfAborted();
      this.#pause = new AbortController();
      const hasProblem = this.#problem !== undefined || this.#underlayReach !== undefined;
      if (hasProblem || this.#hasFailed || this.#hasBrokenPath) await this.check(signal);
    }
  }

  /** Never throws. If no manager has a result, the last result is kept. Concurrent calls share one check. */
  check(signal: AbortSignal): Promise<void> {
    this.#checking ??= this.#check(signal).finally(() => {
      this.#checking = undefined;
    });
    return this.#checking;
  }

  async #check(signal: AbortSignal): Promise<void> {
    const { own, ask, probeOverlay, onChange, log } = this.#deps;
    if (own === undefined) return;
    this.#hasFailed = false;
    const onError = (error: unknown) => {
      this.#hasFailed = true;
      log.debug('cannot check whether other nodes can connect to this node', {
        error: messageOf(error),
      });
      return undefined;
    };
    const [problem, reach] = [this.#problem, this.#underlayReach];
    const wasEnforced = this.#isMeshEnforced;
    const probe = () => probeOverlay(signal).catch(onError);
    // A new node needs both results, so its tests run concurrently.
    const isNew = this.#deps.needsOverlayProbe?.() ?? false;
    const [isReachable, firstProbe] = await Promise.all([
      !wasEnforced && ask(own, signal).catch(onError),
      isNew ? probe() : undefined,
    ]);
    if (isReachable === undefined) return;
    const isBlocked = !isReachable;
    const isProbedNext = !isNew && (isBlocked || this.#overlayFailures > 0 || this.#hasBrokenPath);
    const hasArrived = isProbedNext ? await probe() : firstProbe;
    const hasOverlay = isBlocked ? hasArrived : (hasArrived ?? true);
    if (hasOverlay === false) this.#overlayFailures += 1;
    else if (hasOverlay === true || reach === OverlayReach.SUSPECT) this.#overlayFailures = 0;
    // No manager is left to send probes, so nothing else could clear an earlier failure.
    else if (wasEnforced && !this.#hasFailed) this.#overlayFailures = 0;
    const isClosedByMesh = wasEnforced || this.#isMeshEnforced;
    const address = joinHostPort(own.address, own.port);
    const cause = isBlocked
      ? `it is not reachable at ${address}. Overlay networks, the routing mesh, remote exec and promotion need inbound connections. Open the cluster's ports in the firewall or, behind one-to-one NAT, join with the public address as --advertise-addr`
      : `the managers' probes do not arrive at its UDP port ${this.#deps.dataPathPort?.() ?? DATA_PATH_PORT}, which overlay networks and the routing mesh need. Open that port in the firewall`;
    const isOutwardOnly = (isBlocked || !hasOverlay) && !isClosedByMesh;
    this.#problem = isOutwardOnly ? `this node can only connect outward: ${cause}` : undefined;
    if (this.#problem !== problem && this.#activeMesh === undefined) {
      if (this.#problem === undefined) log.info('this node is reachable again', { address });
      else log.warn(this.#problem);
    }
    if (this.#problem !== problem || this.#underlayReach !== reach) onChange();
  }
}
