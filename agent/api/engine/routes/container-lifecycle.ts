import { sleep } from '../../../../shared/clock.ts';
import { ShoalError } from '../../../../shared/errors.ts';
import { SIGKILL, signalNumber } from '../../../../shared/model/container/signal.ts';
import { rejectIfTask } from '../../../containers/standalone/containers.ts';
import { type Call, empty, HttpError, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import { checkLocalVolumes } from '../cluster-volumes.ts';
import { bodyWithoutOldMacs } from '../containers/endpoint-mac.ts';
import type { EngineDeps } from '../deps.ts';
import { orNull } from '../json/meta.ts';
import { outdatedCopyWarnings } from '../outdated-copies.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<
  EngineDeps,
  'clock' | 'lifecycle' | 'membership' | 'runtime' | 'standalone' | 'volumes'
>;

const RESTART_WAIT = { pollMs: 20, maxMs: 30_000 };

/** Routes that change local containers. A task's container can also be stopped or restarted, and its restart policy then applies. */
export function containerLifecycleRoutes(deps: Deps): Route[] {
  const find = (call: Call) => findContainer(deps.runtime, call.params.id ?? '');
  return [
    ['POST /containers/create', (call) => create(deps, call)],
    [
      'POST /containers/{id}/start',
      async (call) => {
        const { config, state } = await find(call);
        if (state.status === 'running') return empty(304);
        rejectIfTask(config, 'start');
        await deps.lifecycle.start(config.id);
        return empty(204);
      },
    ],
    [
      'POST /containers/{id}/stop',
      async (call) => {
        const { config } = await find(call);
        return empty((await deps.lifecycle.stop(config.id, stopOptions(call))) ? 204 : 304);
      },
    ],
    [
      'POST /containers/{id}/restart',
      async (call) => {
        const { config, state } = await find(call);
        const options = stopOptions(call);
        if (config.standalone === undefined && deps.membership.expectRestart(config.id)) {
          await deps.lifecycle.stop(config.id, options);
          // The managers replace a task that does not restart in place.
          if (config.runs !== undefined) await untilRestarted(deps, config.id, state.startedAtMs);
          return empty(204);
        }
        rejectIfTask(config, 'restart');
        await deps.lifecycle.restart(config.id, options);
        return empty(204);
      },
    ],
    ['POST /containers/{id}/kill', (call) => kill(deps, call)],
    [
      'POST /containers/{id}/pause',
      async (call) => {
        await deps.lifecycle.pause((await find(call)).config.id);
        return empty(204);
      },
    ],
    [
      'POST /containers/{id}/unpause',
      async (call) => {
        await deps.lifecycle.unpause((await find(call)).config.id);
        return empty(204);
      },
    ],
    [
      'POST /containers/{id}/rename',
      async (call) => {
        const { config } = await find(call);
        await deps.standalone.rename(config.id, call.query.get('name') ?? '');
        return empty(204);
      },
    ],
    [
      'POST /containers/{id}/update',
      async (call) => {
        const { config } = await find(call);
        const warnings = await deps.standalone.update(config.id, await call.json());
        return json({ Warnings: orNull(warnings) });
      },
    ],
    [
      'DELETE /containers/{id}/{alias}',
      async ({ params: { id = '', alias = '' }, query }) => {
        const link = `${id}/${alias}`;
        if (!isTrue(query.get('link'))) throw new HttpError(404, `No such container: ${link}`);
        await deps.standalone.unlink(link);
        return empty(204);
      },
    ],
    [
      'DELETE /containers/{id}',
      async (call) => {
        if (isTrue(call.query.get('link'))) {
          await deps.standalone.unlink(call.params.id ?? '');
          return empty(204);
        }
        const { config } = await find(call);
        const force = isTrue(call.query.get('force'));
        const volumes = isTrue(call.query.get('v'));
        await deps.standalone.remove(config.id, { force, volumes });
        return empty(204);
      },
    ],
  ];
}

/** Waits for a limited time until a task that restarts in place has started again, because Docker responds after the start. */
async function untilRestarted(
  { runtime, clock }: Deps,
  id: string,
  lastStartMs: number,
): Promise<void> {
  const untilMs = clock.monotonicMs() + RESTART_WAIT.maxMs;
  for (;;) {
    const container = await runtime.get(id);
    if (container !== undefined && container.state.startedAtMs !== lastStartMs) return;
    if (container === undefined || container.config.runs?.end !== undefined)
      throw new ShoalError(
        'failed-precondition',
        `container ${id} was stopped, and its task has ended instead of starting again: see "docker service ps" for the reason`,
      );
    if (clock.monotonicMs() >= untilMs)
      throw new ShoalError(
        'deadline-exceeded',
        `container ${id} was stopped, but has not started again yet: see "docker service ps" for the reason`,
      );
    await sleep(clock, RESTART_WAIT.pollMs);
  }
}

async function create(deps: Deps, call: Call): Promise<Reply> {
  const [name, platform] = ['name', 'platform'].map((each) => call.query.get(each) ?? '');
  const createdContainer = await deps.standalone.create(
    name ?? '',
    await bodyWithoutOldMacs(call, ['NetworkingConfig', 'EndpointsConfig', '*']),
    platform,
    async (volumes) => [
      ...(await checkLocalVolumes(deps, volumes)),
      ...(await outdatedCopyWarnings(deps, volumes)),
    ],
  );
  return json({ Id: createdContainer.id, Warnings: createdContainer.warnings }, 201);
}

async function kill(deps: Deps, call: Call): Promise<Reply> {
  const signal = requestedSignal(call, `cannot kill container: ${call.params.id}: `) ?? SIGKILL;
  const { config } = await findContainer(deps.runtime, call.params.id ?? '');
  if (await deps.lifecycle.kill(config.id, signal)) return empty(204);
  throw new HttpError(
    409,
    `cannot kill container: ${call.params.id}: container ${config.id} is not running`,
  );
}

function stopOptions(call: Call) {
  const signal = requestedSignal(call);
  const requested = call.query.get('t') ?? '';
  const graceMs = requested === '' ? undefined : Number(requested) * 1_000;
  if (Number.isNaN(graceMs)) throw new HttpError(400, `invalid value for "t": "${requested}"`);
  return { signal, ...(graceMs !== undefined && { graceMs }) };
}

function requestedSignal(call: Call, errorPrefix = ''): number | undefined {
  const word = call.query.get('signal') ?? '';
  const signal = word === '' ? undefined : signalNumber(word);
  if (word !== '' && signal === undefined)
    throw new HttpError(400, `${errorPrefix}invalid signal: ${word}`);
  return signal;
}
