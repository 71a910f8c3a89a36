// Performs the steps of one seed on both platforms, and keeps their transcript.

import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../shared/errors.ts';
import { appendRow } from './container-files.ts';
import { copyKey, type Finding, judge, type Situation } from './judge.ts';
import { PLACES } from './places.ts';
import type { Plan, Write } from './plan.ts';
import type { Observation } from './platforms.ts';
import type { Project } from './project.ts';
import type { Command, ProjectChore } from './project-chores.ts';
import type { Testbed } from './testbed.ts';
import { Visitor } from './visitor.ts';

const POLL_MS = 500;
/** After a final finding, the tasks get this long to start, so that the report also shows what they lack. */
const AFTERMATH_MS = 15_000;

export class Session {
  readonly plan: Plan;
  /** The chores, the writes, the output of Shoal's client and the placement of the tasks. */
  readonly transcript: string[] = [];
  readonly failures: string[] = [];
  /** The number of acknowledged writes. */
  writes = 0;
  /** The time of the last first write to a copy that binds only from then on. */
  lastBindingWriteMs = Number.NEGATIVE_INFINITY;

  readonly #testbed: Testbed;
  readonly #written = new Set<string>();
  readonly #visitor: Visitor | undefined;
  #project: Project;
  #compose: Observation = {};
  #shoal: Observation = {};

  constructor(testbed: Testbed, plan: Plan) {
    this.#testbed = testbed;
    this.plan = plan;
    this.#project = plan.project;
    if (plan.project.isExample)
      this.#visitor = new Visitor(testbed.shoal.manager.address, testbed.options.timeoutS * 1000);
  }

  runsOn(host: string): boolean {
    return Object.values(this.#shoal).some((all) => all.some((one) => one.running?.host === host));
  }

  async start(): Promise<void> {
    this.transcript.push('deploy');
    await this.#testbed.create(this.#project);
    await this.#testbed.edit(this.#project);
    await this.#run({ kind: 'deploy' });
  }

  async perform({ text, command, project }: ProjectChore): Promise<void> {
    this.transcript.push(text);
    await this.#testbed.edit(project);
    this.#project = project;
    await this.#run(command);
  }

  /** Writes through the replicas of the last check. A row reaches Compose only after Shoal has acknowledged it. */
  write(writes: readonly Write[]): void {
    for (const { service, replica, mount, file } of writes) {
      const row = `row${this.writes + 1}`;
      const append = (observation: Observation) => {
        const root = observation[service]?.[replica]?.root;
        return root !== undefined && appendRow(root, mount.target, file, row);
      };
      if (!append(this.#shoal)) continue;
      append(this.#compose);
      this.writes++;
      const key = copyKey(mount, replica);
      if (PLACES[mount.place].bindsFrom === 'first-write' && !this.#written.has(key))
        this.lastBindingWriteMs = performance.now();
      this.#written.add(key);
      const { number } = this.#shoal[service]?.[replica] ?? {};
      this.note(`${service}.${number} writes ${row} to ${mount.target}/${file}`);
    }
  }

  /** Waits until the judge has no finding. Throws if a finding is final, or persists until the timeout. */
  async check(away?: Situation['away']): Promise<void> {
    let endMs = performance.now() + this.#testbed.options.timeoutS * 1000;
    const final = new Set<string>();
    for (;;) {
      const findings = await this.#judge(away).catch((error): Finding[] => [
        { text: `cannot observe the project: ${messageOf(error)}`, isFinal: false },
      ]);
      for (const { text, isFinal } of findings) if (isFinal) final.add(text);
      if (final.size > 0) endMs = Math.min(endMs, performance.now() + AFTERMATH_MS);
      if (findings.some(({ isFinal }) => !isFinal) && performance.now() < endMs) {
        await sleep(POLL_MS);
        continue;
      }
      this.#notePlacement();
      const texts = new Set([...final, ...findings.map(({ text }) => text)]);
      if (texts.size > 0) throw new Error([...texts].join('\n'));
      return;
    }
  }

  /** Like `check`, for the time after a chore, when every service must serve. */
  async checkRecovered(): Promise<void> {
    await this.check();
    if (this.#visitor === undefined) return;
    await this.#visitor.visit();
    // The example's services exit and restart until their database is ready.
    await this.check();
  }

  /** Shoal's replicas at the last check. */
  get replicas(): Observation {
    return this.#shoal;
  }

  async remove(): Promise<void> {
    const { compose, shoal } = this.#testbed;
    const outputs = await Promise.all([compose, shoal].map((one) => one.remove(this.#project)));
    for (const { code, stderr } of outputs)
      if (code !== 0 && this.failures.length === 0)
        this.failures.push(`the removal failed: ${stderr}`);
  }

  /** Adds details of the current chore to the transcript. */
  note(text: string): void {
    const lines = text.split('\n').filter(Boolean);
    this.transcript.push(...lines.map((line) => `    ${line}`));
  }

  async #run(command: Command): Promise<void> {
    const { compose, shoal } = this.#testbed;
    const [reference, own] = await Promise.all([
      compose.run(this.#project, command),
      shoal.run(this.#project, command),
    ]);
    this.note((own.stdout + own.stderr).replace(/^(?=.)/gm, '> '));
    if (reference.code !== 0) throw new Error(`Compose failed: ${reference.stderr}`);
    if (own.code !== 0) throw new Error(`shoal ${command.kind} failed, but Compose succeeded`);
    await this.checkRecovered();
  }

  async #judge(away: Situation['away']): Promise<Finding[]> {
    const project = this.#project;
    const [compose, shoal, alerts] = await Promise.all([
      this.#testbed.compose.observe(project),
      this.#testbed.shoal.observe(project),
      this.#testbed.shoal.alerts(project),
    ]);
    this.#compose = compose;
    this.#shoal = shoal;
    return judge({ project, compose, shoal, alerts, written: this.#written, away });
  }

  #notePlacement(): void {
    const replicas = Object.entries(this.#shoal).flatMap(([service, all]) =>
      all.map(({ number, state }) => `${service}.${number} ${state}`),
    );
    const text = `tasks: ${replicas.join('; ')}`;
    if (this.transcript.at(-1)?.trim() !== text) this.note(text);
  }
}
