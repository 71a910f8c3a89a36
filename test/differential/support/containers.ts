import { IMAGE, until } from '../../e2e/support/cluster.ts';
import type { Engine, RequestOptions } from './engine.ts';
import { eventTime } from './event-time.ts';

/** dockerd or the docker CLI builds these lists from Go maps. */
const UNORDERED = {
  '*.Binds': '',
  '*.Mounts': 'Destination',
  '*[].Ports': '',
  '*.Names': '',
  '*.ExecIDs': '',
};
/** The list shows durations, as in "Up 3 seconds". */
const DURATION = /(Less than a second|About a minute|\d+ (seconds?|minutes))/;

/** Records the inspect response and the list entry of a container. */
export async function observeContainer(
  engine: Engine,
  name: string,
  label: string,
  options: RequestOptions = {},
  kind = 'container',
): Promise<void> {
  const inspected = await engine.observe(kind, `GET /containers/${name}/json`, {
    ...options,
    label,
    unordered: UNORDERED,
  });
  const filters = JSON.stringify({ id: [inspected.body.Id] });
  const { body } = await engine.request(`GET /containers/json?all=1&filters=${filters}`, options);
  const rows = body.map((row: { Status: string }) => ({
    ...row,
    Status: row.Status.replace(DURATION, '<duration>'),
  }));
  engine.record(`${kind}-list`, rows, { label, unordered: UNORDERED });
}

/** Creates a container of the test image by the API, and throws if that fails. */
export async function create(engine: Engine, name: string, body: object): Promise<void> {
  const response = await engine.request(`POST /containers/create?name=${name}`, {
    body: { Image: IMAGE, StopTimeout: 0, HostConfig: { NetworkMode: 'none' }, ...body },
  });
  if (response.status !== 201) throw new Error(`create ${name}: ${response.bytes}`);
}

/** Creates and starts a container that runs a shell script. */
export async function run(engine: Engine, name: string, script: string, body: object = {}) {
  await create(engine, name, { Cmd: ['sh', '-c', script], ...body });
  const response = await engine.request(`POST /containers/${name}/start`);
  if (response.status !== 204) throw new Error(`start ${name}: ${response.bytes}`);
}

export async function remove(engine: Engine, ...names: string[]): Promise<void> {
  for (const name of names) await engine.request(`DELETE /containers/${name}?force=1&v=1`);
}

/** Runs `work`, and records the events that it causes, grouped by object type because engines interleave types differently. */
export async function observeEvents(
  engine: Engine,
  label: string,
  work: () => Promise<void>,
): Promise<void> {
  const since = await eventTime();
  await work();
  // Events arrive in order, so the list is complete once it has this one.
  const mark = `mark-${label.replace(/\W/g, '')}`;
  await engine.request('POST /volumes/create', { body: { Name: mark } });
  const events = await until('the last event', async () => {
    const { body } = await engine.request(`GET /events?since=${since}&until=${await eventTime()}`);
    const all = [body].flat();
    return all.some((event) => event.Actor?.ID === mark) && all;
  });
  await engine.request(`DELETE /volumes/${mark}`);
  for (const [type, ofType] of Map.groupBy(events, ({ Type }) => Type)) {
    const actions = ofType.map(({ Action }) => Action);
    // In dockerd, the order of `stop` and `die` is a race.
    engine.record('event-order', actions.join(', ').replaceAll('stop, die', 'die, stop'), {
      label: `${label}: ${type}`,
    });
    for (const event of ofType) {
      engine.record('event', event, {
        label: `${label}: ${type} ${event.Action}`,
        measured: ['.Actor.Attributes.execDuration', '.Actor.Attributes.reclaimed'],
      });
    }
  }
}
