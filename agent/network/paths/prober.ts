import { alignedMs, type Clock, type Timer } from '../../../shared/clock.ts';
import { FaultLog } from '../../../shared/fault-log.ts';
import type { BrokenPaths, FrozenNodes } from '../../../shared/gen/shoal/v1/objects.ts';
import type { Log } from '../../../shared/log.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { vtepMac } from '../model/names.ts';
import { PathMonitor } from '../model/path-monitor.ts';
import { NO_SILENT_HOSTS, type SilentHosts } from '../model/paths.ts';
import type { ViewDiff, ViewIndex } from '../model/view-index.ts';
import { type Answer, parseAnswer, probeFrame, RESPONDER_ONLY } from './frames.ts';
import { pathId, type Target, targetsOf, WITNESSES } from './targets.ts';

/** The VXLAN devices of this host's networks. */
export interface ProbeLinks {
  /** Throws if this host cannot send the frame. */
  send(networkId: string, frame: Uint8Array): void;
  /** Returns the frames that have arrived since the last call. */
  receive(networkId: string): readonly Uint8Array[];
  /** Releases the devices of all other networks. */
  retain(networkIds: ReadonlySet<string>): void;
}

export type PathProberDeps = Readonly<{
  nodeId: string;
  networkInner: string;
  links: ProbeLinks;
  clock: Clock;
  log: Log;
}>;

/** The nodes that the managers want to have probed, whether or not they have endpoints. */
export type WatchedNodes = Readonly<{
  /** The nodes whose shoald can be restarting. The answers of their responders are reported. */
  missing: readonly string[];
  /** The nodes whose heartbeats are late. Each has reported a responder, so it is frozen if only its kernel answers. */
  late: readonly string[];
}>;

type Path = {
  target: Target;
  mac: string;
  frame: Uint8Array;
  /** The probe while the responder answers. The kernel's answer matters only after a miss. */
  responderFrame: Uint8Array;
  /** The sender of the answer to the latest probe, which is the responder if both have answered. */
  answeredBy?: Answer['from'] | undefined;
  /** The time at which the result of the latest probe was read. */
  readAtMs?: number;
  /** Whether the host's responder is known to run. Hosts without tasks have none. */
  hasResponder: boolean;
  /** The number of the latest probes without any answer. */
  kernelMisses: number;
  /** The time since which the responder has not answered although the host has had heartbeats. */
  responderLostAtMs?: number | undefined;
  /** Whether the responder was known at the last miss. It stays unchanged while the path recovers. */
  isFrozen?: boolean;
  /** The time of the last answer that counted. Undefined if there was none, or if the host has outlived the path's failure. */
  answeredAtMs?: number | undefined;
  /** Set while the path is down. */
  downSinceMs?: number | undefined;
};

const ROUTINE_MS = 1_000;
/** A routine probe is lost after this time. While this node serves requests, it is also the interval of routine probes. */
const ANSWER_MS = 250;
/** How long a node counts as serving requests after `noteTraffic`. */
const TRAFFIC_MS = 10_000;
/** Interval of the probes of a path whose state may be changing. */
const URGENT_MS = 125;
/** With 20 % loss in both directions, one series in 10,000 has this many misses in a row. */
const MISSES_TO_FAIL = 9;
/** A frozen host stops its heartbeats. If they continue for this long, the host has only lost its responder. */
const WITHOUT_RESPONDER_MS = 60_000;
/** The leader marks a dead host as down within this time, so the other nodes need not report it. */
const REPORT_AFTER_MS = 10_000;
/** A host that still has heartbeats this long after its last answer has only lost the path. */
const OUTLIVED_MS = 60_000;
const MAX_REPORTED = 8;

/**
 * Probes the overlay's paths to other hosts. Each round reads the answers to the previous one, so a stall of this
 * process delays a result but never changes it.
 */
export class PathProber {
  readonly #deps: PathProberDeps;
  readonly #monitor = new PathMonitor<string>(MISSES_TO_FAIL);
  readonly #listeners = new Set<() => void>();
  #onReport: () => void = () => undefined;
  #onResponding: (nodeIds: string[]) => void = () => undefined;
  #followed: Readonly<{ view: ViewIndex; hostAddress: string }> | undefined;
  /** The nodes that are probed for the managers, whether or not they have endpoints. */
  #watched: readonly string[] = [];
  /** The missing nodes, and those at the time of the previous round. */
  #missing: readonly string[] = [];
  #asked: readonly string[] = [];
  /** The paths that the next round probes, whatever the answers to the previous one are. */
  readonly #requested = new Set<string>();
  #paths = new Map<string, Path>();
  readonly #down = new Map<string, Path>();
  #basis: readonly unknown[] = [];
  #networkIds: ReadonlySet<string> = new Set();
  /** The paths of the previous round. */
  #probed: string[] = [];
  #timer: Timer | undefined;
  #routineAtMs = 0;
  #trafficUntilMs = -Infinity;
  #connectedSinceMs: number | undefined;
  #silent = NO_SILENT_HOSTS;
  #report: BrokenPaths | undefined;
  readonly #fault: FaultLog;

  constructor(deps: PathProberDeps) {
    this.#deps = deps;
    this.#fault = new FaultLog(deps.log, 'cannot probe other nodes');
  }

  get silent(): SilentHosts {
    return this.#silent;
  }

  /** The broken paths for the node's description. */
  get report(): BrokenPaths | undefined {
    return this.#report;
  }

  /** The frozen hosts for the description of a manager, which would otherwise take their agents for busy. */
  get frozenReport(): FrozenNodes | undefined {
    const nodeIds = [...this.#silent.frozen].sort().slice(0, MAX_REPORTED);
    return nodeIds.length === 0 ? undefined : { nodeIds };
  }

  /** Whether several hosts that are not down have been probed, and none of them answers. */
  get isIsolated(): boolean {
    const live = [...this.#paths.values()].filter(({ target }) => !target.host.isDown);
    const nodeIds = new Set(live.map(({ target }) => target.host.nodeId));
    return nodeIds.size >= WITNESSES && live.every(isBroken);
  }

  /** Returns the nodes to which a path has been broken for the given time, while the managers have not marked them as down. */
  brokenFor(durationMs: number): Target[] {
    const sinceMs = this.#deps.clock.monotonicMs() - durationMs;
    if ((this.#connectedSinceMs ?? Infinity) > sinceMs) return [];
    return [...this.#down.values()]
      .filter((path) => isBroken(path) && (path.downSinceMs ?? Infinity) <= sinceMs)
      .map(({ target }) => target)
      .filter(({ host, networkIds }) => !host.isDown && networkIds.length > 0);
  }

  /** Reports whether the host has answered its latest probe on an unencrypted network, within the last second. */
  hasJustAnswered(nodeId: string): boolean {
    const { answeredBy, readAtMs = -Infinity } = this.#paths.get(pathId(nodeId, false)) ?? {};
    return answeredBy !== undefined && this.#deps.clock.monotonicMs() - readAtMs < ROUTINE_MS;
  }

  onReport(listener: () => void): void {
    this.#onReport = listener;
  }

  /** Makes the routine probes more frequent for a while, because requests would wait for a host that fails now. */
  noteTraffic(): void {
    this.#trafficUntilMs = this.#deps.clock.monotonicMs() + TRAFFIC_MS;
  }

  /** Replaces the watched nodes, and has the next round probe them. */
  watch({ missing, late }: WatchedNodes): void {
    const [before, nodeIds] = [this.#watched, [...missing, ...late]];
    if (nodeIds.length + before.length === 0) return;
    // The leader marks a new one as down within two seconds, so its probe cannot wait for the routine round.
    if (this.#probed.length === 0 && nodeIds.some((nodeId) => !before.includes(nodeId))) {
      this.#timer?.cancel();
      this.#timer = undefined;
    }
    // The managers stop asking for a host once it is reported as frozen. Without probes, that report would end.
    const frozen = before.filter((nodeId) => this.#silent.frozen.has(nodeId));
    this.#watched = [...new Set([...nodeIds, ...frozen])];
    this.#missing = missing;
    if (!sameValue(this.#watched, before)) this.#retarget();
    for (const [id, path] of this.#paths) {
      const { nodeId } = path.target.host;
      if (nodeIds.includes(nodeId)) this.#requested.add(id);
      // The responder answers only on the ingress network.
      if (late.includes(nodeId) && path.target.isIngress) path.hasResponder = true;
    }
  }

  /** Calls `listener` with the missing nodes whose responder has answered. */
  onResponding(listener: (nodeIds: string[]) => void): void {
    this.#onResponding = listener;
  }

  /** Calls `listener` when `silent` changes. */
  onChange(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Records whether the node has a session with a manager. Without one, it does not learn which nodes are down. */
  setConnected(isConnected: boolean): void {
    if (isConnected) this.#connectedSinceMs ??= this.#deps.clock.monotonicMs();
    else this.#connectedSinceMs = undefined;
  }

  /** Call it after each commit of the view has been applied to the kernel. */
  follow(view: ViewIndex, diff: ViewDiff, hostAddress: string): void {
    const basis = [hostAddress, view.isServing, ...view.slices.keys()];
    const hasNewPeers =
      diff.hosts.size > 0 || diff.slices.values().some(({ nodes }) => nodes.size > 0);
    if (!hasNewPeers && sameValue(basis, this.#basis)) return;
    this.#basis = basis;
    this.#followed = { view, hostAddress };
    this.#retarget();
  }

  #retarget(): void {
    if (this.#followed === undefined) return;
    const { view, hostAddress } = this.#followed;
    const silent = this.#down.values().map(({ target }) => target);
    const targets = targetsOf(view, { ...this.#deps, hostAddress }, silent, this.#watched);
    this.#setTargets(targets, hostAddress);
  }

  /** Stops probing, and calls no listener any more. */
  close(): void {
    this.#listeners.clear();
    this.#onReport = () => undefined;
    this.#basis = [];
    this.#followed = undefined;
    this.#setTargets(new Map(), '');
  }

  #setTargets(targets: ReadonlyMap<string, Target>, hostAddress: string): void {
    const { links, networkInner } = this.#deps;
    const before = this.#paths;
    const addressOf = ({ host }: Target) => host.dataPathAddress;
    this.#monitor.setPeers(new Map(Array.from(targets, ([id, target]) => [id, addressOf(target)])));
    this.#paths = new Map();
    this.#down.clear();
    for (const [id, target] of targets) {
      const mac = vtepMac(addressOf(target));
      const known = before.get(id)?.mac === mac ? before.get(id) : undefined;
      if (known?.target.host.isDown !== target.host.isDown) this.#requested.add(id);
      const frame = probeFrame(hostAddress, addressOf(target), networkInner);
      const responderFrame = probeFrame(hostAddress, addressOf(target), RESPONDER_ONLY);
      const results = known ?? { hasResponder: false, kernelMisses: 0 };
      const path: Path = { ...results, target, mac, frame, responderFrame };
      this.#paths.set(id, path);
      if (path.downSinceMs !== undefined) this.#down.set(id, path);
    }
    this.#networkIds = new Set(targets.values().flatMap(({ networkIds }) => networkIds));
    links.retain(this.#networkIds);
    if (targets.size === 0) {
      this.#timer?.cancel();
      this.#timer = undefined;
      this.#probed = [];
      this.#requested.clear();
    } else {
      this.#timer ??= this.#deps.clock.after(0, () => this.#round());
    }
    this.#publish();
  }

  #round(): void {
    const { clock } = this.#deps;
    // An answer that is later than its round stays in the buffer. It counts for the next probe, so a slow path needs no urgent ones.
    if (this.#probed.length > 0) this.#readAnswers();
    for (const id of this.#requested) this.#monitor.prioritize(id);
    this.#requested.clear();
    const nowMs = clock.monotonicMs();
    const isRoutine = nowMs >= this.#routineAtMs - URGENT_MS;
    if (isRoutine) {
      const hasTraffic = nowMs < this.#trafficUntilMs;
      this.#routineAtMs = nowMs + (hasTraffic ? ANSWER_MS : alignedMs(clock, ROUTINE_MS));
    }
    const urgent = this.#monitor.urgent();
    this.#probed = (isRoutine ? this.#monitor.nextRound() : urgent).filter((id) => this.#send(id));
    this.#asked = this.#missing;
    const isUrgent = urgent.length > 0 && this.#fault.current === undefined;
    const pauseMs = this.#probed.length > 0 ? ANSWER_MS : this.#routineAtMs - nowMs;
    this.#timer = clock.after(isUrgent ? URGENT_MS : pauseMs, () => this.#round());
    this.#publish();
  }

  /** Returns false if the probe could not be sent, which does not indicate a failed path. */
  #send(id: string): boolean {
    const path = this.#paths.get(id);
    if (path === undefined) return false;
    const frame = path.answeredBy === 'process' ? path.responderFrame : path.frame;
    try {
      for (const networkId of path.target.networkIds) this.#deps.links.send(networkId, frame);
      this.#fault.succeeded();
      return true;
    } catch (error) {
      this.#fault.failed(error);
      return false;
    }
  }

  #readAnswers(): void {
    const answers = new Set<string>();
    for (const networkId of this.#networkIds) {
      for (const frame of this.#deps.links.receive(networkId)) {
        const answer = parseAnswer(frame);
        if (answer !== undefined) answers.add(`${networkId} ${answer.mac} ${answer.from}`);
      }
    }
    const responding = new Set<string>();
    for (const id of this.#probed) {
      const path = this.#paths.get(id);
      const has = (from: Answer['from']) =>
        path?.target.networkIds.some((each) => answers.has(`${each} ${path.mac} ${from}`)) ?? false;
      if (path === undefined) continue;
      this.#record(id, path, has('kernel'), has('process'));
      const { nodeId } = path.target.host;
      if (has('process') && this.#asked.includes(nodeId)) responding.add(nodeId);
    }
    if (responding.size > 0) this.#onResponding([...responding]);
  }

  #record(id: string, path: Path, hasKernel: boolean, hasProcess: boolean): void {
    const { host, isEncrypted } = path.target;
    const nowMs = this.#deps.clock.monotonicMs();
    const hasHeartbeats = this.#connectedSinceMs !== undefined && !host.isDown;
    const silentMs = nowMs - (path.answeredAtMs ?? nowMs);
    const kernel = hasKernel ? 'kernel' : undefined;
    path.answeredBy = hasProcess ? 'process' : kernel;
    path.readAtMs = nowMs;
    // With a long round trip, the next answers of a recovering path are still on their way.
    const isRecovering = path.downSinceMs !== undefined && silentMs > 0 && silentMs < ROUTINE_MS;
    if (isRecovering && !hasKernel && !hasProcess) return;
    if (hasHeartbeats && silentMs > OUTLIVED_MS) path.answeredAtMs = undefined;
    path.kernelMisses = hasKernel || hasProcess ? 0 : path.kernelMisses + 1;
    path.responderLostAtMs =
      hasProcess || !hasHeartbeats ? undefined : (path.responderLostAtMs ?? nowMs);
    // After an outage, the host can have rebooted.
    const isForgotten =
      path.kernelMisses >= MISSES_TO_FAIL ||
      nowMs - (path.responderLostAtMs ?? nowMs) >= WITHOUT_RESPONDER_MS;
    path.hasResponder = hasProcess || (path.hasResponder && !isForgotten);
    if (!hasProcess) path.isFrozen = path.hasResponder;
    const isAnswered = path.hasResponder ? hasProcess : hasKernel;
    if (isAnswered) path.answeredAtMs = nowMs;
    if (!this.#monitor.record(id, isAnswered)) return;
    const fields = { peer: host.hostname, address: host.dataPathAddress, isEncrypted };
    if (this.#monitor.stateOf(id) === 'down') {
      path.downSinceMs = nowMs;
      this.#down.set(id, path);
      if (!host.isDown) this.#deps.log.warn('a node does not answer probes, avoiding it', fields);
    } else if (this.#down.delete(id)) {
      path.downSinceMs = undefined;
      this.#deps.log.info('a node answers probes again', fields);
    }
  }

  #publish(): void {
    if (this.#down.size === 0 && this.#silent === NO_SILENT_HOSTS) return;
    const nodesOf = (accepts: (path: Path) => boolean) =>
      new Set([...this.#down.values()].filter(accepts).map(({ target }) => target.host.nodeId));
    const silent: SilentHosts = {
      plain: nodesOf((path) => isFrozen(path) || !path.target.isEncrypted),
      encrypted: nodesOf((path) => isFrozen(path) || path.target.isEncrypted),
      frozen: nodesOf(isFrozen),
      failed: nodesOf(({ answeredAtMs }) => answeredAtMs !== undefined),
    };
    const lists = (hosts: SilentHosts) => Object.values(hosts).map((ids) => [...ids].sort());
    if (!sameValue(lists(silent), lists(this.#silent))) {
      this.#silent = this.#down.size === 0 ? NO_SILENT_HOSTS : silent;
      for (const listener of this.#listeners) listener();
    }
    const report = reportOf(this.brokenFor(REPORT_AFTER_MS));
    if (sameValue(report, this.#report)) return;
    this.#report = report;
    this.#onReport();
  }
}

function isFrozen(path: Path): boolean {
  return path.downSinceMs !== undefined && path.isFrozen === true;
}

function isBroken(path: Path): boolean {
  return path.downSinceMs !== undefined && !path.isFrozen;
}

function reportOf(broken: readonly Target[]): BrokenPaths | undefined {
  const byNode = Map.groupBy(broken, ({ host }) => host.nodeId);
  const paths = [...byNode.keys()]
    .sort()
    .slice(0, MAX_REPORTED)
    .map((nodeId) => ({
      nodeId,
      isEncrypted: byNode.get(nodeId)?.every(({ isEncrypted }) => isEncrypted) ?? false,
    }));
  return paths.length === 0 ? undefined : { paths, nodeCount: byNode.size };
}
