import { setImmediate as turn } from 'node:timers/promises';
import test from 'ava';
import type { FilesFrom, Plan, Step } from '../../../../agent/builder/plan-types.ts';
import type { StepKey } from '../../../../agent/builder/solver/keys.ts';
import { type Job, Solver, type Steps } from '../../../../agent/builder/solver/solver.ts';
import type { Files, StepWork } from '../../../../agent/builder/solver/types.ts';
import type { BuildEvent } from '../../../../agent/builder/types.ts';
import { Limiter } from '../../../../shared/async/limiter.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { systemClock } from '../../../../shared/io/system.ts';
import { buildRequest, copyStep, plan, runStep } from '../../../support/build-plans.ts';

/** Fake steps that block until the test finishes them. A step's cache key consists of its base and its command. */
class FakeSteps implements Steps {
  readonly kept = new Map<string, Files>();
  readonly running = new Map<
    string,
    { end: () => void; fail: (error: unknown) => void; work: StepWork }
  >();
  readonly begun: string[] = [];
  readonly stopped: string[] = [];
  mostAtOnce = 0;

  async key(step: Step, { base }: Omit<StepWork, 'onOutput'>): Promise<StepKey> {
    const { work } = step;
    return { text: `${base.id}>${work.kind === 'run' ? work.args[2] : work.kind}`, inputs: '' };
  }

  async find(_step: Step, { text }: StepKey): Promise<Files | undefined> {
    return this.kept.get(text);
  }

  async run(_step: Step, { text: key }: StepKey, work: StepWork): Promise<Files> {
    this.begun.push(key);
    const over = Promise.withResolvers<void>();
    this.running.set(key, { end: over.resolve, fail: over.reject, work });
    this.mostAtOnce = Math.max(this.mostAtOnce, this.running.size);
    work.signal.addEventListener('abort', () => over.reject(work.signal.reason));
    try {
      await over.promise;
    } catch (error) {
      await turn(); // Cleanup takes some time.
      this.stopped.push(key);
      throw error;
    } finally {
      this.running.delete(key);
    }
    const files = { id: key, snapshot: key };
    this.kept.set(key, files);
    return files;
  }

  async reaches(key: string): Promise<void> {
    while (!this.running.has(key)) await turn();
  }
}

function solverOf(steps: FakeSteps, width = 4): Solver {
  return new Solver({ steps, limiter: new Limiter(width), clock: systemClock });
}

function job(of: Plan, events: BuildEvent[] = []): Job {
  return {
    plan: of,
    request: buildRequest(),
    image: async ({ reference }) => ({ id: reference, snapshot: reference }),
    imported: new Map(),
    context: () => undefined,
    onEvent: (event) => events.push(event),
    beforeRun: async () => undefined,
    onFiles: () => undefined,
  };
}

const IMAGE: FilesFrom = { kind: 'image', reference: 'box:1', platform: '' };
const from = (step: number): FilesFrom => ({ kind: 'step', step });
const never = () => new AbortController().signal;

test('independent steps run concurrently, and dependent steps run in order', async (t) => {
  const steps = new FakeSteps();
  const solving = solverOf(steps).solve(
    job(
      plan([
        { base: IMAGE, work: runStep('a') },
        { base: IMAGE, work: runStep('b') },
        { base: from(0), work: copyStep('x', '/x', {}, from(1)) },
      ]),
    ),
    never(),
  );
  await steps.reaches('box:1>a');
  await steps.reaches('box:1>b');
  steps.running.get('box:1>a')?.end();
  for (let turns = 0; turns < 5; turns += 1) await turn();
  t.false(steps.running.has('box:1>a>copy'));
  steps.running.get('box:1>b')?.end();
  await steps.reaches('box:1>a>copy');
  steps.running.get('box:1>a>copy')?.end();
  t.is((await solving).result.id, 'box:1>a>copy');
});

test('the solver respects its concurrency limit and skips cached steps', async (t) => {
  const steps = new FakeSteps();
  steps.kept.set('box:1>2', { id: 'kept', snapshot: 'kept' });
  const events: BuildEvent[] = [];
  const works = ['0', '1', '2', '3', '4'].map((name) => ({ base: IMAGE, work: runStep(name) }));
  const solving = solverOf(steps, 2).solve(job(plan(works), events), never());
  for (const name of ['0', '1', '3', '4']) {
    await steps.reaches(`box:1>${name}`);
    steps.running.get(`box:1>${name}`)?.end();
  }
  t.is((await solving).steps[2]?.id, 'kept');
  t.true(steps.mostAtOnce <= 2);
  t.is(steps.begun.length, 4);
  const cached = events.flatMap((event) =>
    event.kind === 'vertex' && event.vertex.isCached && event.vertex.name.includes('run')
      ? [event.vertex.name]
      : [],
  );
  t.deepEqual(cached, ['[stage-0 4/6] run']);
});

test('a step that two concurrent builds need runs once, and both receive all its output', async (t) => {
  const steps = new FakeSteps();
  const solver = solverOf(steps);
  const [one, two]: [BuildEvent[], BuildEvent[]] = [[], []];
  const leaving = new AbortController();
  const first = solver.solve(job(plan([runStep('long')]), one), leaving.signal);
  await steps.reaches('box:1>long');
  const work = steps.running.get('box:1>long')?.work;
  work?.onOutput({ stream: 'stdout', data: Buffer.from('early'), atMs: 1 });
  const second = solver.solve(job(plan([runStep('long')]), two), never());
  while (!two.some(({ kind }) => kind === 'log')) await turn();
  leaving.abort(new ShoalError('cancelled', 'gone'));
  for (let turns = 0; turns < 5; turns += 1) await turn();
  t.true(steps.running.has('box:1>long'), 'it goes on for the other one');
  work?.onOutput({ stream: 'stdout', data: Buffer.from('late'), atMs: 2 });
  steps.running.get('box:1>long')?.end();
  t.is((await second).result.id, 'box:1>long');
  await t.throwsAsync(first, { message: 'gone' });
  const printed = two.flatMap((event) => (event.kind === 'log' ? [`${event.data}`] : []));
  t.deepEqual(printed, ['early', 'late']);
  t.is(steps.begun.length, 1);
});

test('a cancelled build settles only after its steps have stopped', async (t) => {
  const steps = new FakeSteps();
  const leaving = new AbortController();
  const solving = solverOf(steps).solve(job(plan([runStep('long')])), leaving.signal);
  await steps.reaches('box:1>long');
  leaving.abort(new ShoalError('cancelled', 'gone'));
  await t.throwsAsync(solving, { message: 'gone' });
  t.deepEqual(steps.stopped, ['box:1>long']);
});

test('the first failed step cancels the others and reports its source lines', async (t) => {
  const steps = new FakeSteps();
  const events: BuildEvent[] = [];
  const works = ['good', 'bad'].map((name) => ({ base: IMAGE, work: runStep(name) }));
  const solving = solverOf(steps).solve(job(plan(works), events), never());
  await steps.reaches('box:1>good');
  await steps.reaches('box:1>bad');
  steps.running.get('box:1>bad')?.fail(new ShoalError('invalid-argument', 'exit code: 1'));
  const error = await t.throwsAsync(solving, { message: 'exit code: 1' });
  t.like(error, { source: { name: 'Dockerfile', firstLine: 3, lastLine: 3 } });
  t.deepEqual(steps.stopped.sort(), ['box:1>bad', 'box:1>good']);
  const failed = events.flatMap((event) => (event.kind === 'vertex' && event.vertex.error) || []);
  t.deepEqual(failed.sort(), ['context canceled', 'exit code: 1']);
});
