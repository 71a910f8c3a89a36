// Runs seeds of one group side by side. They wait for each other around the host chores, which they have in common.

import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../shared/errors.ts';
import { HOST_CHORES, PLANNED_REBOOT } from './host-chores.ts';
import { PLACES } from './places.ts';
import { drawPlan, groupOf, type HostRound, type Round, scheduleOf, type Write } from './plan.ts';
import { Session } from './session.ts';
import { HEARTBEAT_S, type Testbed } from './testbed.ts';

/** A node reports a first write within a heartbeat. The second heartbeat is a margin for a busy machine. */
const REPORT_MS = 2 * HEARTBEAT_S * 1000;
/** The longest time that the managers take to list a problem. */
const PROBLEM_LAG_MS = 2000;

export class GroupRun {
  readonly sessions: readonly Session[];
  readonly #testbed: Testbed;
  readonly #group: number;
  readonly #progress: (text: string) => void;

  /** All `seeds` must belong to one group. */
  constructor(testbed: Testbed, seeds: readonly number[], progress: (text: string) => void) {
    this.#testbed = testbed;
    this.#group = groupOf(seeds[0] ?? 0);
    this.#progress = progress;
    this.sessions = seeds.map((seed) => new Session(testbed, drawPlan(seed)));
  }

  /** Runs each seed until its first failure. The stacks of the other seeds remain until `remove` is called. */
  async run(): Promise<void> {
    this.#progress('deploy');
    await this.#each((session) => session.start());
    for (const [index, hostRound] of scheduleOf(this.#group).entries()) {
      if (this.#active().length === 0) return;
      const roundOf = ({ plan }: Session) => plan.rounds[index] as Round;
      if (hostRound === undefined) {
        this.#progress('chores of the projects');
        await this.#each(async (session) => {
          const round = roundOf(session);
          session.write(round.writes);
          if (round.chore !== undefined) return;
          await session.perform(round.own);
          if (round.next === undefined) return;
          session.write(round.next.writes);
          // The first write to a filled bind can replace other replicas.
          await session.check();
          await session.restart(round.next.restart);
        });
        continue;
      }
      let isFirst = true;
      for (const host of hostRound.hosts) {
        if (!this.#active().some((session) => session.runsOn(host))) continue;
        await this.#takeAway(hostRound, host, isFirst, (one) => roundOf(one).writes);
        isFirst = false;
      }
    }
    await sleep(PROBLEM_LAG_MS);
    await this.#each((session) => session.check());
  }

  async remove(): Promise<void> {
    await Promise.all(this.#active().map((session) => session.remove()));
  }

  async #takeAway(
    round: HostRound,
    host: string,
    isFirst: boolean,
    writesOf: (session: Session) => readonly Write[],
  ): Promise<void> {
    const isPlanned = round.planned.includes(host);
    const chore = isPlanned ? PLANNED_REBOOT : HOST_CHORES[round.chore];
    const control = this.#testbed.control(host, (text) => {
      for (const session of this.#active()) session.note(text.replace(/^(?=.)/gm, '> '));
    });
    const announce = (text: string) => {
      this.#progress(text);
      for (const session of this.#active()) session.transcript.push(text);
    };

    await this.#writeBefore(chore.isAbrupt === true, writesOf);
    const before = new Map(this.sessions.map((session) => [session, session.replicas]));
    announce(`${isPlanned ? 'planned reboot' : round.chore} of ${host}`);
    const [failure] = await Promise.all([
      chore.begin(control).catch(messageOf),
      isFirst && chore.reboot && this.#testbed.compose.reboot(),
    ]);
    const count = this.#active().length;
    await this.#each(async (session) => {
      const { absence, reboot } = chore;
      const away = { host, absence, reboot, before: before.get(session) ?? {} };
      await session.check(away);
      session.write(writesOf(session));
      await session.check(away);
    });
    // A failed command counts against all seeds, unless the findings of one seed explain it.
    if (failure !== undefined && this.#active().length === count)
      await this.#each(() => Promise.reject(new Error(failure)));

    announce(`return of ${host}`);
    const endFailure = await chore.end(control).then(() => undefined, messageOf);
    if (endFailure !== undefined) await this.#each(() => Promise.reject(new Error(endFailure)));
    await this.#each((session) => session.checkRecovered());
  }

  /** Before an abrupt failure, the node gets the time to report the first writes that bind a task to it. */
  async #writeBefore(
    isAbrupt: boolean,
    writesOf: (session: Session) => readonly Write[],
  ): Promise<void> {
    const needsReport = ({ mount }: Write) =>
      isAbrupt && PLACES[mount.place].bindsFrom === 'first-write';
    if (isAbrupt) {
      await this.#each(async (session) => {
        session.write(writesOf(session).filter(needsReport));
        await sleep(Math.max(0, session.lastBindingWriteMs + REPORT_MS - performance.now()));
        await session.check();
      });
    }
    await this.#each(async (session) =>
      session.write(writesOf(session).filter((write) => !needsReport(write))),
    );
  }

  /** Runs a step of all seeds that have not failed. The stack of a failed seed is removed, so that it cannot disturb the others. */
  async #each(step: (session: Session) => Promise<void>): Promise<void> {
    const runs = this.#active().map((session) =>
      step(session).catch((error) => {
        session.failures.push(...messageOf(error).split('\n').filter(Boolean));
        this.#progress(`seed ${session.plan.seed} has failed: ${session.failures[0]}`);
        return session.remove();
      }),
    );
    await Promise.all(runs);
  }

  #active(): Session[] {
    return this.sessions.filter(({ failures }) => failures.length === 0);
  }
}
