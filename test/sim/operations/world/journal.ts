import type { Change } from '../../../../manager/store/types.ts';
import type { Clock } from '../../../../shared/clock.ts';
import {
  CopyStart,
  CopyState,
  MovePhase,
  NodeAvailability,
  NodeState,
  type Task,
  TaskState,
} from '../../../../shared/gen/shoal/v1/objects.ts';

type Entry = Readonly<{ atMs: number; who: string; what: string | readonly Change[] }>;

/** The requests, faults and commits of a run. Commits are formatted only when the journal is read. */
export class Journal {
  /** Number of occurrences of each kind of event, which shows the run's coverage. */
  readonly counts: Record<string, number> = {};
  readonly #entries: Entry[] = [];
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  note(who: string, what: Entry['what']): void {
    this.#entries.push({ atMs: this.#clock.monotonicMs(), who, what });
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /** Returns the changes of each commit, with its time. */
  commits(): Readonly<{ atMs: number; changes: readonly Change[] }>[] {
    return this.#entries.flatMap(({ atMs, what }) =>
      typeof what === 'string' ? [] : { atMs, changes: what },
    );
  }

  lines(): string[] {
    return this.#entries.flatMap(({ atMs, who, what }) =>
      (typeof what === 'string' ? [what] : what.flatMap(describeChange)).map(
        (text) => `${(atMs / 1000).toFixed(3).padStart(9)} s  ${who.padEnd(13)} ${text}`,
      ),
    );
  }
}

export function taskName({ id, serviceName, slot, nodeId, preStart }: Task): string {
  return `${serviceName}.${preStart ? 'step' : slot}.${id.slice(0, 4)}@${nodeId}`;
}

/** Returns no line for a change that does not affect the summary of its object. */
function describeChange(change: Change): string[] {
  const summary = summarize(change);
  if (summary === undefined) return [];
  if (change.action === 'remove') return [`removed ${summary}`];
  const isSame =
    change.previous && summarize({ ...change, object: change.previous } as Change) === summary;
  return isSame ? [] : [summary];
}

function summarize({ table, object }: Change): string | undefined {
  const words = (...parts: unknown[]) => [table, ...parts].filter(Boolean).join(' ');
  switch (table) {
    case 'task': {
      const { status, desiredState, spec, stopReason, restartRequest: request } = object;
      const states = `${nameIn(TaskState, status?.state)}>${nameIn(TaskState, desiredState)}`;
      const image = spec?.container?.image;
      return words(
        taskName(object),
        image,
        states,
        status?.restarts && `run ${status.restarts}`,
        object.exitOf && `exit of ${object.exitOf.slice(0, 4)}`,
        request && `${request.isHeld ? 'held for' : 'requested'} run ${request.restarts}`,
        status?.healthy && 'ready',
        status?.err,
        stopReason,
      );
    }
    case 'service': {
      const { spec, specVersion, updateStatus: update, hold, moveProblem } = object;
      const replicas = spec?.mode?.$case === 'replicated' && `x${spec.mode.value.replicas}`;
      const state = [update?.state, update?.message, hold && 'held', moveProblem];
      return words(spec?.name, `v${specVersion}`, spec?.task?.container?.image, replicas, ...state);
    }
    case 'node': {
      const { id, status, spec, maintenance: record, description } = object;
      const states = [
        nameIn(NodeState, status?.state),
        nameIn(NodeAvailability, spec?.availability),
      ];
      const problems = [description?.overlayReach && 'unreachable', description?.diskPressure];
      const written = (description?.written?.volumes ?? []).map(({ name }) => `written:${name}`);
      return words(
        id,
        ...states,
        ...problems,
        ...written,
        record?.phase,
        record?.note,
        record?.error,
      );
    }
    case 'location': {
      const { volume, nodeId, copyId, move, isArriving, state, bindings, start } = object;
      const moving = move && `${nameIn(MovePhase, move.phase)} ${move.toNodeId} ${move.problem}`;
      const slots = bindings.map(({ service, slot }) => `${service}.${slot}`);
      return words(
        `${volume}@${nodeId}`,
        copyId.slice(0, 4),
        state ? nameIn(CopyState, state) : nameIn(CopyStart, start),
        moving,
        isArriving && 'arriving',
        ...slots,
      );
    }
    case 'alert':
      return /^(data|copies)-/.test(object.kind)
        ? words(object.kind, object.subjectName, object.message, object.details?.remedy)
        : undefined;
    case 'release':
      return words(object.id, object.kind, object.atomic && 'atomic', object.state, object.message);
    case 'claim':
      return words(object.nodeId, `state ${object.state}`);
    case 'cluster': {
      const { maintenance, hostPool, backupStatus: backup, recovery } = object;
      const { spec, state, message } = maintenance?.plan ?? {};
      const pool = (hostPool?.hosts ?? []).map((host) => `pool:${host.nodeId}:${host.state}`);
      const running = backup?.run && `backup:${backup.run.awaitedNode || 'running'}`;
      const recovering = recovery?.isFinished === false && 'recovering';
      return words(spec?.kind, state, message, ...pool, running, backup?.error, recovering);
    }
    default:
      return undefined;
  }
}

function nameIn(values: Readonly<Record<string, number>>, value = 0): string {
  return (
    Object.keys(values)
      .find((name) => values[name] === value)
      ?.toLowerCase() ?? ''
  );
}
