import { setTimeout as sleep } from 'node:timers/promises';
import type { MaintenanceJson } from '../../../shared/docker/api/maintenance.ts';
import type { NodeJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { messageOf } from '../../../shared/errors.ts';
import type { Admin } from './admin.ts';
import type { OperatedHosts } from './hosts.ts';
import type { Journal } from './journal.ts';
import type { Sample, Span } from './quorum.ts';
import { isRunning, runningServers } from './servers.ts';
import { etcdVolume, SLOTS, STACK } from './stack.ts';

const SCAN_MS = 400;
const SAMPLE_MS = 1_000;
/** The reads of a slower sample can describe different states. */
const MAX_SAMPLE_MS = 1_500;
/** A timer that is this late shows that the machine is starved. */
const STALL_MS = 2_000;
const ETCD_TASKS = `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [`${STACK}_etcd`] }))}`;

/** Samples the state of etcd's tasks, and checks that no volume has two servers. */
export class Watcher {
  readonly samples: Sample[] = [];
  readonly stalls: Span[] = [];
  /** The volumes on which a server was seen. A run that finds none has checked nothing. */
  readonly servedVolumes = new Set<string>();
  readonly #hosts: OperatedHosts;
  readonly #admin: Admin;
  readonly #journal: Journal;

  constructor(hosts: OperatedHosts, admin: Admin, journal: Journal) {
    this.#hosts = hosts;
    this.#admin = admin;
    this.#journal = journal;
  }

  async run(isOver: () => boolean): Promise<void> {
    await Promise.all([this.#scanUntil(isOver), this.#sampleUntil(isOver)]);
  }

  async #scanUntil(isOver: () => boolean): Promise<void> {
    const reported = new Set<string>();
    while (!isOver()) {
      const servers = runningServers(this.#hosts.name, this.#hosts.hosts);
      for (const [volume, found] of Map.groupBy(servers, ({ volume }) => volume)) {
        this.servedVolumes.add(volume);
        // The scan is not atomic, so the first server may have exited before the second one started.
        if (found.length < 2 || !found.every(isRunning)) continue;
        const names = found.map(({ host, pid }) => `pid ${pid} on ${host}`).join(' and ');
        if (!reported.has(names)) this.#journal.problem(`two servers ran on ${volume}: ${names}`);
        reported.add(names);
      }
      const fromMs = Date.now();
      await sleep(SCAN_MS);
      if (Date.now() - fromMs < STALL_MS) continue;
      this.stalls.push({ fromMs, toMs: Date.now() });
      this.#journal.progress(`the machine stalled for ${Date.now() - fromMs} ms`);
    }
  }

  async #sampleUntil(isOver: () => boolean): Promise<void> {
    for (let last = ''; !isOver(); await sleep(SAMPLE_MS)) {
      try {
        const sample = await this.#sample();
        if (sample.toMs - sample.fromMs > MAX_SAMPLE_MS) throw new Error('too slow');
        const text = JSON.stringify(sample.members);
        if (text !== last)
          this.#journal.record({ sample, previousMs: this.samples.at(-1)?.fromMs });
        last = text;
        this.samples.push(sample);
      } catch (error) {
        this.#journal.record({ failed: 'sample', error: messageOf(error) });
      }
    }
  }

  /** Reads the tasks last, so that a member that was ready when a stop was granted is also seen as ready. */
  async #sample(): Promise<Sample> {
    const fromMs = Date.now();
    const { Plan, Nodes } = await this.#admin.getOnce<MaintenanceJson>('/cluster/maintenance');
    const locations = await this.#admin.getOnce<VolumeLocationJson[]>('/cluster/volume-locations');
    const nodes = await this.#admin.getOnce<NodeJson[]>('/nodes');
    const tasks = await this.#admin.getOnce<TaskJson[]>(ETCD_TASKS);
    const nodeOf = (task: TaskJson | undefined) => nodes.find(({ ID }) => ID === task?.NodeID);
    const isLost = (task: TaskJson) =>
      ['failed', 'complete', 'rejected', 'orphaned'].includes(task.Status.State) ||
      nodeOf(task)?.Status.State === 'down';
    const isStopGranted = ({ NodeID, Slot = 0 }: TaskJson) =>
      locations.some(
        ({ Volume, Move }) => Volume === etcdVolume(Slot) && Move?.Phase === 'stopping',
      ) ||
      (Plan?.State === 'running' &&
        Nodes.some(({ ID, Phase }) => ID === NodeID && ['stopping', 'rebooting'].includes(Phase)));
    const members = SLOTS.map((slot) => {
      const ofSlot = tasks
        .filter(({ Slot }) => Slot === slot)
        .sort((a, b) => Date.parse(b.CreatedAt ?? '') - Date.parse(a.CreatedAt ?? ''));
      const running = ofSlot.find(
        ({ DesiredState, Status }) => DesiredState === 'running' && Status.State === 'running',
      );
      const placed = running ?? ofSlot.find(({ NodeID }) => NodeID);
      return {
        taskId: (running ?? ofSlot[0])?.ID ?? '',
        host: nodeOf(placed)?.Description.Hostname ?? '',
        isReady: running !== undefined && !isLost(running) && !isStopGranted(running),
      };
    });
    return {
      fromMs,
      toMs: Date.now(),
      members,
      lostTaskIds: tasks.filter(isLost).map(({ ID }) => ID),
    };
  }
}
