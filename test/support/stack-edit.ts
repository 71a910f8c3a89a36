// Deploys and edits stacks as the dashboard does, without a browser.
import type { Engine } from '../../cli/engine/io/engine.ts';
import { contentVersion } from '../../cli/stack/secrets/io/content-version.ts';
import type { ReleaseJson } from '../../shared/docker/api/release.ts';
import { applyEdit } from '../../shared/project/edit/apply-edit.ts';
import { generatedSource, readDeployed } from '../../shared/project/edit/deployed.ts';
import { EditPreparer, type PreparedEdit } from '../../shared/project/edit/prepare-edit.ts';
import { type Source, sourceWith } from '../../shared/project/edit/source.ts';
import { pack } from '../../shared/shipped/io/package.ts';
import { until } from './until.ts';

/** A service key that shortens the time for which a release monitors new tasks. */
export const FAST = 'deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';

/** Prepares a change of a stack's source. A new stack starts from an empty file. */
export async function prepareEdit(engine: Engine, stack: string, change: (base: Source) => Source) {
  const deployed = await readDeployed(engine, stack);
  const base =
    deployed.live.length === 0 ? undefined : (deployed.stored ?? generatedSource(deployed));
  const preparer = new EditPreparer(engine, { pack, contentVersion }, deployed, base);
  return preparer.prepare(change(base ?? sourceWith('')));
}

/** Applies a change of a stack's source, and waits until its release has ended. */
export async function editStack(
  engine: Engine,
  stack: string,
  change: (base: Source) => Source,
  allowDestructive = false,
): Promise<PreparedEdit> {
  const { edit, errors } = await prepareEdit(engine, stack, change);
  if (edit === undefined) throw new Error(errors.join('\n'));
  await applyEdit(engine, edit, { allowDestructive });
  await untilReleased(engine, stack);
  return edit;
}

/** Like `editStack`, but a failed release stays, as after `shoal deploy --no-atomic`. */
export function editWithoutUndo(
  engine: Engine,
  stack: string,
  change: (base: Source) => Source,
): Promise<PreparedEdit> {
  const post = (path: string, body: object) =>
    engine.post(path, path.includes('/releases') ? { ...body, Atomic: false } : body);
  const keeping = new Proxy(engine, {
    get: (target, key) => (key === 'post' ? post : Reflect.get(target, key).bind(target)),
  });
  return editStack(keeping, stack, change);
}

export async function untilReleased(engine: Engine, stack: string): Promise<void> {
  await until(`the end of the release of ${stack}`, async () => {
    const [newest] = await engine.get<ReleaseJson[]>(`/stacks/${stack}/releases`);
    return newest?.State !== 'deploying';
  });
}

/** Returns a change that replaces a string in all files. */
export const replacing =
  (old: string, next: string) =>
  (source: Source): Source => ({
    ...source,
    Files: Object.fromEntries(
      Object.entries(source.Files).map(([name, text]) => [name, text.replaceAll(old, next)]),
    ),
  });
