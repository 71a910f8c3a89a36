import { sleep, sleepOrAbort } from '../../../../shared/clock.ts';
import type { Container, ContainerStats } from '../../../containers/runtime/types.ts';
import { type Call, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { statsJson } from '../json/stats.ts';
import { findContainer } from './find-container.ts';

type Deps = Pick<EngineDeps, 'clock' | 'runtime'>;

const SAMPLE_MS = 1000;

export function statsRoutes(deps: Deps): Route[] {
  return [['GET /containers/{id}/stats', (call) => stats(deps, call)]];
}

async function stats(deps: Deps, call: Call): Promise<Reply> {
  const container = await findContainer(deps.runtime, call.params.id ?? '');
  const stream = call.query.get('stream');
  if (stream === null || isTrue(stream)) {
    return {
      kind: 'stream',
      status: 200,
      contentType: 'application/json',
      chunks: samples(deps, container, call.signal),
    };
  }
  const { config } = container;
  const first = await sample(deps, config.id);
  if (first === undefined || isTrue(call.query.get('one-shot'))) {
    return json(statsJson(config, first, undefined));
  }
  // Calculating CPU usage requires two samples.
  await sleep(deps.clock, SAMPLE_MS, call.signal);
  return json(statsJson(config, (await sample(deps, config.id)) ?? first, first));
}

function sample(deps: Deps, id: string): Promise<ContainerStats | undefined> {
  return deps.runtime.stats(id);
}

async function* samples(
  deps: Deps,
  { config }: Container,
  signal: AbortSignal,
): AsyncGenerator<string> {
  let before: ContainerStats | undefined;
  while (!signal.aborted) {
    // The stream ends if the container is removed. A stopped container reports zeros.
    if (before !== undefined && (await deps.runtime.get(config.id)) === undefined) return;
    const now = await sample(deps, config.id);
    yield `${JSON.stringify(statsJson(config, now, before))}\n`;
    before = now ?? before;
    await sleepOrAbort(deps.clock, SAMPLE_MS, signal);
  }
}
