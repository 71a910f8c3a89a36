// Records a release exactly once, even if the response to its request is lost.

import type {
  CreatedReleaseJson,
  ReleaseJson,
  ReleaseServiceJson,
} from '../../../shared/docker/api/release.ts';
import {
  type ReleaseRequest,
  stackPath,
  submitRelease,
} from '../../../shared/project/steps/release.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { repeat } from '../../follow/io/repeat.ts';
import { releasesOf } from '../history.ts';

type Change = Pick<ReleaseServiceJson, 'Name' | 'Action' | 'Spec'>;

/** Records the release of a deployment. `before` is the number of a release that preceded it, or 0. */
export function startDeployment(
  engine: Engine,
  stack: string,
  before: number,
  request: ReleaseRequest,
): Promise<CreatedReleaseJson> {
  const post = <T>(path: string, body: unknown) => {
    const wanted = summaryOf((body as { Changes: readonly Change[] }).Changes);
    const isOwn = ({ Kind, Note, Services }: ReleaseJson) =>
      Kind === 'deploy' && Note === (request.note ?? '') && summaryOf(Services) === wanted;
    return startOnce(engine, stack, before, () => engine.post(path, body), isOwn) as Promise<T>;
  };
  return submitRelease({ getForUpdate: (path) => engine.getForUpdate(path), post }, stack, request);
}

/** Records a rollback. Without `To`, a second request would return to the release that the first one has replaced. */
export async function startRollback(
  engine: Engine,
  stack: string,
  body: Readonly<{ To: number }>,
): Promise<CreatedReleaseJson> {
  const isOwn = ({ Kind, RollbackTo }: ReleaseJson) =>
    Kind === 'rollback' && (body.To === 0 || RollbackTo === body.To);
  const before = (await releasesOf(engine, stack))[0]?.Number ?? 0;
  return startOnce(
    engine,
    stack,
    before,
    () => engine.post(`${stackPath(stack)}/rollback`, body),
    isOwn,
  );
}

function startOnce(
  engine: Engine,
  stack: string,
  before: number,
  send: () => Promise<CreatedReleaseJson>,
  isOwn: (release: ReleaseJson) => boolean,
): Promise<CreatedReleaseJson> {
  const start = async (isRetry: boolean): Promise<CreatedReleaseJson> => {
    const releases = isRetry
      ? await engine.get<ReleaseJson[]>(`${stackPath(stack)}/releases?specs=1`)
      : [];
    const own = releases.findLast((release) => release.Number > before && isOwn(release));
    if (own === undefined) return send();
    // Return the release as the lost response described it, so that the caller prints all of its changes.
    const Services = own.Services.map((service) => ({ ...service, Applied: 0 }));
    return { Release: { ...own, State: 'deploying', Services }, Warnings: [] };
  };
  const check = `shoal stack history ${stack}`;
  return repeat(start, { subject: 'the start of the release', check, signal: engine.signal });
}

/** Distinguishes the changes of a deployment from those of a concurrent one. The daemon can add a digest to an image. */
function summaryOf(changes: readonly Change[]): string {
  const lines = changes
    .filter(({ Action }) => Action !== 'keep')
    .map(({ Name, Action, Spec }) => {
      const { Image = '', Env } = Spec?.TaskTemplate.ContainerSpec ?? {};
      return JSON.stringify([Name, Action, Image.replace(/(:latest)?(@.*)?$/, ''), Env ?? []]);
    });
  return lines.sort().join('\n');
}
