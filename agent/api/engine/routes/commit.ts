import { isShoalError } from '../../../../shared/errors.ts';
import { asObject } from '../../../../shared/json/fields.ts';
import { committedConfig } from '../../../builder/language/committed-config.ts';
import { containerEvent } from '../../../containers/events/container-events.ts';
import type { DockerJson } from '../../../containers/runtime/standalone-record.ts';
import { config as containerConfig } from '../../../containers/standalone/options/config.ts';
import { type Call, isTrue, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { containerJson } from '../json/container.ts';
import { findContainer } from './find-container.ts';

type CommitDeps = Pick<EngineDeps, 'runtime' | 'images' | 'events' | 'log'>;

/** `docker commit`. */
export function commitRoutes(deps: CommitDeps): Route[] {
  return [['POST /commit', (call) => commit(deps, call)]];
}

async function commit(deps: CommitDeps, call: Call): Promise<Reply> {
  const { query, signal } = call;
  const body = (await call.optionalJson()) ?? undefined;
  const given =
    body === undefined ? undefined : containerConfig.encode(containerConfig.decode(body, ''));
  const container = await findContainer(deps.runtime, query.get('container') ?? '');
  const { config } = container;
  const image = await deps.images.get(config.imageId);
  const shown: DockerJson = containerJson(container, image.config).Config;
  const volumes = Object.fromEntries(image.config.volumes.map((path) => [path, {}]));
  const own = { ...shown, Volumes: { ...volumes, ...asObject(shown.Volumes) } };
  const changes = query.getAll('changes');
  const repository = query.get('repo') ?? '';
  const tag = query.get('tag') ?? '';
  const reference = tag === '' ? repository : `${repository}:${tag}`;
  const comment = query.get('comment') ?? '';
  const options = {
    containerId: config.id,
    imageId: config.imageId,
    config: committedConfig(own, given as DockerJson | undefined, changes),
    reference: repository === '' ? undefined : reference,
    author: query.get('author') ?? '',
    comment,
    createdBy: config.cmd.join(' '),
    signal,
  };
  const isPaused = container.state.status === 'running' && isTrue(query.get('pause') || '1');
  const committed = isPaused
    ? await whilePaused(deps, config.id, () => deps.images.commit(options))
    : await deps.images.commit(options);
  const named = repository === '' ? {} : { imageRef: committed.tags[0] ?? reference };
  deps.events.publish(
    containerEvent(config, 'commit', { comment, imageID: committed.id, ...named }),
  );
  return json({ Id: committed.id }, 201);
}

/** Pauses the container during `work`, so that the commit captures a consistent set of files. */
async function whilePaused<T>(
  { runtime, log }: CommitDeps,
  id: string,
  work: () => Promise<T>,
): Promise<T> {
  try {
    await runtime.pause(id);
  } catch (error) {
    // The container has exited in the meantime, so its files no longer change.
    if (isShoalError(error, 'failed-precondition')) return work();
    throw error;
  }
  try {
    return await work();
  } finally {
    await runtime.unpause(id).catch((error: unknown) => {
      // Another client has unpaused, stopped or removed the container in the meantime.
      const isOver = isShoalError(error, 'failed-precondition') || isShoalError(error, 'not-found');
      if (!isOver)
        log.warn('failed to unpause a container after commit', { id, error: String(error) });
    });
  }
}
