// The leader loop that changes passwords in databases.

import { doubledMs } from '../../../shared/async/backoff.ts';
import { isShoalError, messageOf } from '../../../shared/errors.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { DatabasePassword } from '../../../shared/gen/shoal/v1/releases.ts';
import { STACK_LABEL, STACK_VALUES_LABEL } from '../../../shared/labels/names.ts';
import {
  TASK_COMMAND_PATH,
  TASK_COMMAND_TIMEOUT_MS,
  taskCommandJson,
  taskCommandResultJson,
} from '../../../shared/model/container/task-command.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { redact } from '../../../shared/text/redact.ts';
import { usableFeatures } from '../../../shared/version-gates/support.ts';
import {
  bodyOf,
  checkResponse,
  locationOf,
  type NodeGet,
} from '../../../shared/volumes/node-report.ts';
import { type LeaderDeps, type LoopBody, runLeaderLoop } from '../../model/loop/loop.ts';
import { valuesActions, valuesOf } from '../../model/services/stack-values.ts';
import { labelFilterKey } from '../../store/indexes.ts';
import type { ChangeBatch } from '../../store/types.ts';
import { NOT_READY, passwordCommand } from './commands.ts';
import { lacksReplica, serversOf, type Wanted, wantedPasswords } from './plan.ts';

type PasswordDeps = LeaderDeps & Readonly<{ getFromNode: NodeGet }>;

/** `pending` means that the attempt is repeated. */
type Outcome = Readonly<{ state: 'set' | 'pending' | 'failed'; problem: string }>;

/** This leader's attempts at one account. */
type Attempts = {
  record: DatabasePassword;
  sinceMs: number;
  nextAtMs: number;
  count: number;
  isRunning: boolean;
  outcome?: Outcome;
};

const SET: Outcome = { state: 'set', problem: '' };
const KILLED_BY_SIGNAL = 128;
const POLL_MS = 250;
/** The interval of the search for a task, while a database that needs a change is not running. */
const IDLE_POLL_MS = 1_000;
const PAUSES = { firstMs: POLL_MS, lastMs: 5_000 };
/** How long a release waits for a database that runs but does not respond. */
const RELEASE_WAIT_MS = 60_000;

export function runPasswords(deps: PasswordDeps, signal: AbortSignal): Promise<void> {
  return runLeaderLoop(deps, new Passwords(deps, signal), signal);
}

class Passwords implements LoopBody {
  readonly name = 'passwords';
  readonly #deps: PasswordDeps;
  readonly #signal: AbortSignal;
  /** The stacks that can have a change to record or to attempt. */
  readonly #stacks = new Set<string>();
  /** By service and user. Each account has at most one command running, so that two changes keep their order. */
  readonly #attempts = new Map<string, Attempts>();
  #wake: () => void = () => undefined;

  constructor(deps: PasswordDeps, signal: AbortSignal) {
    this.#deps = deps;
    this.#signal = signal;
  }

  start(wake: () => void): void {
    this.#wake = wake;
    this.#addAllStacks();
  }

  onCommit({ changes }: ChangeBatch): boolean {
    for (const change of changes) {
      if (change.table === 'release') this.#stacks.add(change.object.stack);
      else if (change.table === 'service' && change.object.spec !== change.previous?.spec)
        this.#stacks.add(change.object.spec?.labels[STACK_LABEL] ?? '');
      else if (
        change.table === 'cluster' &&
        !sameValue(change.object.volumeReplacements, change.previous?.volumeReplacements)
      )
        this.#addAllStacks();
    }
    return this.#stacks.size > 0;
  }

  decide() {
    const { store } = this.#deps;
    let wakeInMs: number | undefined;
    const units = [...this.#stacks].flatMap((stack) => {
      const values = valuesOf(store, stack);
      const open = wantedPasswords(store, stack).filter(
        ({ record }) => record?.state === 'pending',
      );
      if (values === undefined || open.length === 0) {
        this.#stacks.delete(stack);
        return [];
      }
      wakeInMs ??= IDLE_POLL_MS;
      // An older leader would drop the records.
      if (!usableFeatures(store.all('node')).includes('password-rotation')) return [];
      const changed = open.flatMap((wanted) => this.#advance(wanted) ?? []);
      if (this.#attempts.size > 0) wakeInMs = POLL_MS;
      const others = values.passwords.filter(
        (one) =>
          store.byName('service', one.service) !== undefined &&
          !changed.some((other) => keyOf(other) === keyOf(one)),
      );
      const passwords = [...others, ...changed];
      return changed.length > 0 ? [valuesActions(store, stack, { ...values, passwords })] : [];
    });
    return { units, wakeInMs };
  }

  committed(wrote: boolean): boolean {
    return wrote;
  }

  failed(): void {
    // A stack stays in the set until it has nothing to write, so the next round repeats the work.
  }

  /** Starts an attempt if one is due. Returns the record to store, if it has changed. */
  #advance(wanted: Wanted): DatabasePassword | undefined {
    const { store, clock } = this.#deps;
    const { record, isRecorded, isAhead } = wanted;
    if (record === undefined) return undefined;
    const [key, nowMs] = [keyOf(record), clock.monotonicMs()];
    const known = this.#attempts.get(key);
    if (known?.isRunning) return isRecorded ? undefined : record;
    const isSame =
      isRecorded && sameValue({ ...known?.record, problem: '' }, { ...record, problem: '' });
    if (!isSame) this.#attempts.delete(key);
    if (!isRecorded) return record;
    const attempts = (isSame && known) || {
      record,
      sinceMs: nowMs,
      nextAtMs: 0,
      count: 0,
      isRunning: false,
    };
    const { outcome } = attempts;
    const isOverdue = isAhead && nowMs - attempts.sinceMs > RELEASE_WAIT_MS;
    if (outcome && (outcome.state !== 'pending' || isOverdue)) {
      this.#attempts.delete(key);
      return { ...record, ...outcome, state: outcome.state === 'set' ? 'set' : 'failed' };
    }
    const tasks = serversOf(store, wanted.service);
    if (tasks.length === 0) this.#attempts.delete(key);
    else if (nowMs >= attempts.nextAtMs) {
      this.#attempts.set(key, attempts);
      attempts.isRunning = true;
      void this.#change(wanted, tasks).then((result) => {
        const nextAtMs = clock.monotonicMs() + doubledMs(++attempts.count, PAUSES);
        Object.assign(attempts, { isRunning: false, outcome: result, nextAtMs });
        this.#wake();
      });
    }
    return outcome && outcome.problem !== record.problem ? { ...record, ...outcome } : undefined;
  }

  /**
   * Changes the password in each task, because replicas can have separate data. A change that precedes a release stops at
   * the first problem, because the services still use the earlier password. Any other change repairs each replica that it
   * can reach. Never rejects.
   */
  async #change(wanted: Wanted, tasks: readonly Task[]): Promise<Outcome> {
    const { store, log } = this.#deps;
    const { account, service, isAhead } = wanted;
    const problems: Outcome[] = lacksReplica(store, service, tasks)
      ? [{ state: 'pending', problem: 'a replica of the database is not running' }]
      : [];
    for (const task of tasks) {
      if (isAhead && problems.length > 0) break;
      const outcome = await this.#changeIn(task, wanted);
      if (outcome.state !== 'set') problems.push(outcome);
    }
    const outcome = problems.find(({ state }) => state === 'pending') ?? problems[0] ?? SET;
    const { state, problem } = outcome;
    const fields = { service: service.spec?.name, user: account.user };
    if (state === 'set') log.info('changed the password of a database', fields);
    if (state === 'failed')
      log.warn('cannot change the password of a database', { ...fields, problem });
    return outcome;
  }

  async #changeIn(task: Task, { account, candidates }: Wanted): Promise<Outcome> {
    try {
      const { exitCode, output } = await this.#run(task, passwordCommand(account, candidates));
      if (exitCode === 0) return SET;
      if (exitCode === NOT_READY || exitCode > KILLED_BY_SIGNAL)
        return { state: 'pending', problem: 'the database does not accept connections' };
      // MariaDB repeats a failed statement before its error.
      const lines = output.trim().split('\n');
      const last = lines.findLast((line) => /error/i.test(line)) ?? lines.at(-1);
      const problem = redact(last || `the command exited with ${exitCode}`, candidates);
      return { state: 'failed', problem };
    } catch (error) {
      const state = isShoalError(error, 'unimplemented') ? 'failed' : 'pending';
      return { state, problem: messageOf(error) };
    }
  }

  async #run({ nodeId, status }: Task, command: ReturnType<typeof passwordCommand>) {
    const { store, clock, getFromNode } = this.#deps;
    const node = store.get('node', nodeId);
    if (node === undefined) throw new Error("the database's node was removed");
    const late = new AbortController();
    const timer = clock.after(TASK_COMMAND_TIMEOUT_MS + PAUSES.lastMs, () => late.abort());
    const request = { ...command, containerId: status?.container?.containerId ?? '' };
    async function* body() {
      yield Buffer.from(JSON.stringify(taskCommandJson.encode(request)));
    }
    try {
      const signal = AbortSignal.any([this.#signal, late.signal]);
      const response = await getFromNode(locationOf(node), TASK_COMMAND_PATH, signal, 'POST', body);
      await checkResponse(response);
      return taskCommandResultJson.decode(JSON.parse(await bodyOf(response)), '');
    } finally {
      timer.cancel();
    }
  }

  #addAllStacks(): void {
    const secrets = this.#deps.store.byKey('secret', 'label', labelFilterKey(STACK_VALUES_LABEL));
    for (const { spec } of secrets) this.#stacks.add(spec?.labels[STACK_VALUES_LABEL] ?? '');
  }
}

const keyOf = ({ service, user }: DatabasePassword) => `${service} ${user}`;
