// Performs the steps of one seed on both platforms, and keeps their transcript.

import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../shared/errors.ts';
import { confirmedServices } from './confirmation.ts';
import { appendRow } from './container-files.ts';
import { type ContainerRow, type Deletions, remainingContainerRows } from './container-rows.ts';
import { copyKey, type Finding, judge, type Situation } from './judge.ts';
import { PLACES } from './places.ts';
import type { Plan, Write } from './plan.ts';
import type { Observation, Observed } from './platforms.ts';
import type { Project } from './project.ts';
import type { Command, ProjectChore } from './project-chores.ts';
import type { Restart } from './restarts.ts';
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
  #containerRows: ContainerRow[] = [];
  #alerts: Situation['alerts'] = [];
  /** Applies until the first check after a command has passed. */
  #deletions: Deletions | undefined;
  /** The root directories of the processes that a crash or a restart must have ended. */
  readonly #ended = new Set<string>();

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
    const scaledDown = this.#project.services
      .filter(({ replicas }, index) => replicas > (project.services[index]?.replicas ?? 0))
      .map(({ name }) => name);
    this.#project = project;
    await this.#run(command, scaledDown);
  }

  /** Crashes or restarts the replicas of the last check on both platforms. */
  async restart(restart: Restart): Promise<void> {
    const { compose, shoal } = this.#testbed;
    if (restart.kind === 'restart') {
      const { services } = restart;
      this.transcript.push(['restart', ...services].join(' '));
      for (const [name, replicas] of [this.#compose, this.#shoal].flatMap((one) =>
        Object.entries(one),
      ))
        if (services.length === 0 || services.includes(name)) this.#expectEnd(replicas);
      await this.#run(restart);
    } else {
      const { service, replica } = restart;
      const [reference, own] = [this.#compose, this.#shoal].map(
        (one) => one[service]?.[replica],
      ) as [Observed, Observed];
      this.transcript.push(`crash ${service}.${own.number}`);
      this.#expectEnd([reference, own]);
      await Promise.all([compose.crash(reference), shoal.crash(own)]);
      await this.checkRecovered();
    }
    this.#ended.clear();
  }

  /** Writes through the replicas of the last check. A row reaches Compose only after Shoal has acknowledged it. */
  write(writes: readonly Write[]): void {
    for (const { service, replica, mount, file } of writes) {
      const row = `row${this.writes + 1}`;
      const append = (observation: Observation) => {
        const root = observation[service]?.[replica]?.root;
        return root !== undefined && appendRow(root, mount.target, file, row);
      };
      const own = this.#shoal[service]?.[replica];
      const isInContainer = mount.place === 'container';
      // Shoal regards the files of a task that has not been ready yet as the output of its start.
      if (own?.running === undefined || (isInContainer && own.isStarting)) continue;
      if (!append(this.#shoal)) continue;
      const { number, running } = own;
      if (isInContainer) this.#containerRows.push({ row, service, number, host: running.host });
      append(this.#compose);
      this.writes++;
      const key = copyKey(mount, replica);
      if (PLACES[mount.place].bindsFrom === 'first-write' && !this.#written.has(key))
        this.lastBindingWriteMs = performance.now();
      this.#written.add(key);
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
      this.#containerRows = remainingContainerRows(this.#facts(away));
      this.#deletions = undefined;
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

  async #run(command: Command, scaledDown: readonly string[] = []): Promise<void> {
    const [reference, own] = await Promise.all([
      this.#testbed.compose.run(this.#project, command),
      this.#runOnShoal(command),
    ]);
    if (reference.code !== 0) throw new Error(`Compose failed: ${reference.stderr}`);
    const asks = own.code !== 0 && command.kind === 'deploy' && own.stderr.includes('add --yes');
    if (own.code !== 0 && !asks)
      throw new Error(`shoal ${command.kind} failed, but Compose succeeded`);
    this.#deletions = { confirmed: asks ? await this.#confirmDeployment() : [], scaledDown };
    await this.checkRecovered();
  }

  async #runOnShoal(command: Command) {
    const output = await this.#testbed.shoal.run(this.#project, command);
    this.note((output.stdout + output.stderr).replace(/^(?=.)/gm, '> '));
    return output;
  }

  /** Repeats a refused deployment with `--yes`, and returns the services whose files that deletes. */
  async #confirmDeployment(): Promise<string[]> {
    const { compose, shoal } = this.#testbed;
    const project = this.#project;
    const [plan, after] = await Promise.all([shoal.plan(project), compose.observe(project)]);
    const confirmed = confirmedServices({
      stack: project.stack,
      plan,
      containerRows: this.#containerRows,
      before: this.#compose,
      after,
    });
    this.transcript.push('deploy again with --yes');
    const { code } = await this.#runOnShoal({ kind: 'deploy', yes: true });
    if (code !== 0) throw new Error('shoal deploy --yes failed, but Compose succeeded');
    return confirmed;
  }

  #expectEnd(replicas: readonly Observed[]): void {
    for (const { root } of replicas) if (root !== undefined) this.#ended.add(root);
  }

  #facts(away: Situation['away']) {
    return {
      project: this.#project,
      alerts: this.#alerts,
      compose: this.#compose,
      shoal: this.#shoal,
      containerRows: this.#containerRows,
      deletions: this.#deletions,
      away,
    };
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
    this.#alerts = alerts;
    const unrestarted = [compose, shoal]
      .flatMap((one) => Object.entries(one))
      .filter(([, replicas]) => replicas.some(({ root = '' }) => this.#ended.has(root)))
      .map(([service]) => ({ text: `${service} still has an old process`, isFinal: false }));
    return [...unrestarted, ...judge({ ...this.#facts(away), written: this.#written })];
  }

  #notePlacement(): void {
    const replicas = Object.entries(this.#shoal).flatMap(([service, all]) =>
      all.map(({ number, state }) => `${service}.${number} ${state}`),
    );
    const text = `tasks: ${replicas.join('; ')}`;
    if (this.transcript.at(-1)?.trim() !== text) this.note(text);
  }
}
